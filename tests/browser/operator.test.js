// Tests that the pages of one site stay true while an operator uses them: lists, controls, tokens and the results of actions.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { freePort } from './ports.js';
import { Site, editStatus, isStatus, listening, openBrowser, picture, runAction, secretOf, signIn, until, visit } from './servers.js';

const TREES = Array.from({ length: 13 }, (_, at) => `t${10 + at}`);
const TEXT = { 'Content-Type': 'text/plain' };
const HOUR = 3_600_000;

let browser;
let site;
/** The destination of the sink, which rejects every record. */
const receiver = createServer((request, answer) => request.resume().on('end', () => answer.writeHead(422).end()));

before(async () => {
  [browser, site] = await Promise.all([openBrowser(), Site.new('eu-west')]);
  await site.start([
    ...TREES.map((name) => `[[trees]]\nname = "${name}"\n`),
    site.addToken('admin', 'admin'), site.addToken('writer', 'write'), site.addToken('reader', 'read'),
    site.addToken('replaced', 'read'), site.addToken('limited', 'read', ['t10', 't11']),
    `[[sinks]]\nname = "to-shop"\ntree = "t13"\ntype = "http"\nurl = "http://127.0.0.1:${await listening(receiver)}/"\n`,
  ].join(''));
  for (const tree of ['t10', 't11', 't12', 't13']) await site.put(tree, `key-of-${tree}`, 'paid');
  await site.send('PUT', '/v1/trees/t12/streams/jobs', 'one', TEXT);
  await subscribe('t12', 'worker', 'jobs');
});
after(async () => {
  await browser?.close();
  await site?.kill();
  receiver.close().closeAllConnections();
});

const subscribe = (tree, name, stream) => site.send('PUT', `/v1/trees/${tree}/streams/__ds/subscriptions/${name}`,
  JSON.stringify({ type: 'pull-wake', streams: [stream], from: 'beginning' }), { 'Content-Type': 'application/json' });
const open = (context, fragment, token = 'admin') => visit(context, browser, `${site.url}/#/${fragment}`, { secret: secretOf(token) });
const row = (page, name) => page.getByRole('row', { name });

test('the list of streams follows appends and new streams, and an error goes when its cause does', async (context) => {
  const append = async (items) => {
    for (let item = 0; item < items; item += 1) await site.send('POST', '/v1/trees/t14/streams/mail', 'hello', TEXT);
  };
  await site.send('PUT', '/v1/trees/t14/streams/mail', undefined, TEXT);
  await subscribe('t14', 'mailer', 'mail');
  await append(4);
  const page = await open(context, 'delivery');
  await row(page, /^mail t14 .* 1 to 4/).waitFor();
  await append(3);
  await site.send('PUT', '/v1/trees/t14/streams/letters', 'hello', TEXT);
  await row(page, /^mail t14 .* 1 to 7/).waitFor();
  await row(page, /^letters t14/).waitFor();
  await row(page, /^mailer .* 0 of 7/).waitFor();

  for (const [fragment, list, recovered] of [['records/t10', 'keys', /^key-of-t10/], ['delivery', 'streams', /^mail t14/]]) {
    await page.route(`**/${list}?*`, (route) => route.abort());
    await page.goto(`${site.url}/#/${fragment}`);
    const error = page.locator('main').getByText('The node is not responding.').first();
    await error.waitFor();
    await page.unrouteAll();
    await row(page, recovered).waitFor();
    await error.waitFor({ state: 'detached' });
  }
});

test('a dismissed sign-in leaves a banner, from which the user can sign in again', async (context) => {
  const page = await open(context, '', 'replaced');
  await page.locator('.vitals').waitFor();
  writeFileSync(join(site.dir, 'replaced'), secretOf('new'));
  site.process.kill('SIGHUP');
  const dialog = page.getByRole('dialog');
  await dialog.waitFor();
  await until('the sign-in closes', async () => {
    await page.keyboard.press('Escape');
    return dialog.isHidden();
  });
  // The page is not drawn again, so the banner must not contain an age.
  assert.match(await page.getByRole('alert').innerText(), /^You are not signed in\. The data below is from [\d: -]+\. Sign in$/);
  assert.equal(await page.locator('#state').innerText(), 'Signed out');
  await picture(page, 'signed-out');
  await page.getByRole('alert').getByRole('button', { name: 'Sign in' }).click();
  await signIn(page, secretOf('new'));
  await page.getByRole('alert').waitFor({ state: 'hidden' });
});

test('a sink that halts again after a restart is shown as halted', async (context) => {
  const page = await open(context, 'delivery');
  const dialog = await runAction(row(page, /^to-shop .*halted/), 'Restart');
  await dialog.getByText('Restarted to-shop.').waitFor();
  await dialog.getByText(/^Its state is now halted: .*422/).waitFor();
  await picture(page, 'halted-again');
});

test('the controls of Records match its rows after Back, and for a forbidden tree', async (context) => {
  const page = await open(context, 'records/t10', 'limited');
  const [tree, prefix] = [page.getByLabel('Tree', { exact: true }), page.getByLabel('Key or prefix')];
  const expect = async (text, ...controls) => {
    await page.getByText(text).waitFor();
    assert.deepEqual([await tree.inputValue(), await prefix.inputValue()], controls);
  };
  for (const name of ['t11', 't10']) {
    await tree.selectOption(name);
    await expect(`key-of-${name}`, name, '');
  }
  await prefix.fill('other');
  await prefix.press('Enter');
  await expect('No key starts with other.', 't10', 'other');
  await page.goBack();
  await expect('key-of-t10', 't10', '');
  await page.goBack();
  await expect('key-of-t11', 't11', '');
  await page.goto(`${site.url}/#/records/t12`);
  await expect('is limited to these trees', 't12', '');
});

test('the picker of further trees is empty again after each choice', async (context) => {
  const page = await open(context, 'delivery');
  const picker = page.getByLabel('Add a tree');
  for (const [tree, shown] of [['t20', 11], ['t21', 12]]) {
    await picker.selectOption(tree);
    await page.getByText(`shown for ${shown} of 13 trees`).waitFor();
    assert.equal(await picker.inputValue(), '');
  }
});

test('the page shows the role of its token, and disables the actions that the role does not allow', async (context) => {
  for (const [token, role, allowed] of [['reader', 'read', [false, false]], ['writer', 'write', [true, false]], ['admin', 'admin', [true, true]]]) {
    const page = await open(context, 'delivery', token);
    const mayPause = (name) => row(page, name).getByRole('button', { name: 'Pause' }).isEnabled();
    assert.deepEqual([await mayPause(/^worker t12/), await mayPause(/^to-shop t13/)], allowed, role);
    await page.getByRole('banner').getByText(`Role: ${role}`).waitFor();
    await picture(page, `role-${role}`);
  }
});

test('the count of keys leaves out those that store streams and consumers', async (context) => {
  const page = await open(context, 'trees');
  assert.equal(await row(page, /^t12 /).getByRole('cell').first().innerText(), '1');
});

test('the command of the live tail has its prefix', async (context) => {
  const page = await open(context, 'records/t10?prefix=key&live=1');
  assert.equal(await page.locator('.command code').innerText(), `tidewire watch t10 --prefix key --url ${site.url}`);
});

test('a consumer without a worker says so', async (context) => {
  const page = await open(context, 'delivery');
  assert.equal(await row(page, /^worker t12/).locator('.badge').innerText(), 'no worker');
});

test('a table shows the commands in a reason as code', async (context) => {
  const page = await open(context, 'delivery');
  const halted = row(page, /^to-shop .*halted/);
  assert.doesNotMatch(await halted.innerText(), /`/);
  await halted.locator('.why code', { hasText: 'tidewire' }).first().waitFor();
});

test('Records says when its list was read, and that it may lack keys', async (context) => {
  const page = await open(context, '');
  await page.route('**/keys?*', async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, headers: { ...response.headers(), 'Tidewire-Incomplete': 'never_caught_up' } });
  });
  await page.goto(`${site.url}/#/records/t10`);
  await page.getByText(/^As of .*\d:\d\d/).waitFor();
  await page.getByText('Other sites may have more keys (never caught up).').waitFor();
});

test('init prints the address of the dashboard and the token file that opens it', async (context) => {
  const created = new Site('shop');
  // A site takes two consecutive ports.
  let [port, next] = [await freePort(), await freePort()];
  while (next !== port + 1) [port, next] = [next, await freePort()];
  const printed = execFileSync(process.env.TIDEWIRE, ['init', 'shop', `eu=127.0.0.1:${port}`, '--tree', 'orders'], { cwd: created.dir, encoding: 'utf8' });
  const [, url, tokenFile] = printed.match(/dashboard.*\n +(https:\S+) +(\S+)\n/) ?? assert.fail(printed);
  const probe = await visit(context, browser, 'about:blank', { ignoreHTTPSErrors: true });
  created.config = join(created.dir, 'shop/eu/tidewire.toml');
  context.after(() => created.kill());
  await created.launch(() => probe.request.get(`${url}readyz`).then((answer) => answer.ok(), () => false));
  const secret = readFileSync(join(created.dir, tokenFile), 'utf8');
  const page = await visit(context, browser, url, { ignoreHTTPSErrors: true, secret });
  await page.locator('#state').getByText('Healthy').waitFor();
});

test('the count of keys is marked while its tree is not ready', async (context) => {
  const page = await open(context, 'trees');
  await editStatus(page, ({ problems }) => problems.push({
    kind: 'catching_up', subject: { tree: 't10' }, severity: 'notice', blocks_readiness: true, description: 't10 is catching up',
  }));
  await row(page, /^t10 1 catching up /).waitFor();
  assert.equal(await page.locator('.trees .badge').count(), 1, 'a halted sink does not mark its tree');
});

test('a removed sink or source has no buttons', async (context) => {
  const page = await open(context, 'delivery');
  await editStatus(page, ({ sinks, sources }) => {
    sinks[0].state = 'removed';
    sources.push({ name: 'from-shop', tree: 't13', type: 'kafka', state: 'removed', applied: 0 });
  });
  for (const name of [/^to-shop .*removed/, /^from-shop .*removed/]) {
    await row(page, name).waitFor();
    assert.deepEqual(await row(page, name).getByRole('button').allTextContents(), []);
  }
});

test('times do not advance while the node is not responding', async (context) => {
  for (const [fragment, label] of [['trees/t13', 'Latest snapshot'], ['disk/t13', 'sink to-shop']]) {
    const page = await open(context, fragment);
    await editStatus(page, ({ trees, sinks }) => {
      trees.find(({ name }) => name === 't13').snapshot = { bytes: 77, age_seconds: 600 };
      sinks[0].lag.seconds = 600;
    });
    const line = page.locator('main :is(dl > div, tr)', { hasText: label });
    await line.getByText(/77 B|10 min ago/).waitFor();
    await page.route(isStatus, (route) => route.abort());
    await page.getByRole('alert').waitFor();
    const shown = await line.innerText();
    await page.clock.setSystemTime(Date.now() + HOUR);
    for (let poll = 0; poll < 2; poll += 1) await page.waitForEvent('requestfailed');
    assert.equal(await line.innerText(), shown);
  }
});

test('the write rate does not include the time for which the page got no status', async (context) => {
  const page = await open(context, 'trees');
  const rate = row(page, /^t10 /).locator('[data-head="Write rate"]');
  await rate.getByText('0/s').waitFor();
  await page.route(isStatus, (route) => route.abort());
  await page.getByRole('alert').waitFor();
  await page.clock.setSystemTime(Date.now() + HOUR);
  const json = await site.status();
  Object.assign(json.trees.find(({ name }) => name === 't10'), { keys: 777 }).log.next = '360000';
  await page.route(isStatus, (route) => route.fulfill({ json }));
  await row(page, /^t10 777 /).waitFor();
  assert.match(await rate.innerText(), /^(\u2026|0\/s)$/);
});

test('figures of the history that have aged while another page was open are not shown again', async (context) => {
  const page = await open(context, '');
  await page.getByText('Free disk space').waitFor();
  await page.getByRole('link', { name: 'Records', exact: true }).click();
  await page.locator('.records').waitFor();
  await page.clock.setSystemTime(Date.now() + HOUR);
  await editStatus(page, (status) => { status.version = 'later'; });
  await page.getByText('Tidewire later').waitFor();
  await page.route('**/status/history', (route) => route.abort());
  await page.getByRole('link', { name: 'Overview' }).click();
  await page.locator('.vitals').waitFor();
  assert.equal(await page.getByText('Free disk space').count(), 0);
});

test('a status that the page cannot draw removes the old figures, and does not end the polling', async (context) => {
  const page = await open(context, '');
  await page.locator('.vitals').waitFor();
  await editStatus(page, (status) => delete status.sinks);
  await page.getByRole('alert').getByText('The dashboard cannot show this page').waitFor();
  assert.equal(await page.locator('.vitals, #state .badge').count(), 0);
  await page.unrouteAll({ behavior: 'wait' });
  await page.locator('.vitals').waitFor();
});

test('a button keeps the focus when the order of its list changes', async (context) => {
  const page = await open(context, 'disk');
  const button = page.locator('.log-t15').getByRole('button', { name: 'Trim log' });
  await button.focus();
  let largest;
  await editStatus(page, ({ trees }) => {
    for (const { name, log } of trees) log.physical_bytes = name === largest ? 2 : 1;
  });
  for (largest of ['t22', 't15', 't10']) {
    await page.locator(`.room + .log-${largest}`).waitFor();
    assert.ok(await button.evaluate((element) => element === document.activeElement), largest);
    const others = TREES.filter((name) => name !== largest);
    assert.deepEqual(await page.locator('.room ~ section h2').allTextContents(), [largest, ...others].map((name) => `Log of ${name}`));
  }
});

test('a token that may not list dead letters gets their number, and the page does not ask for them', async (context) => {
  const page = await open(context, 'delivery', 'reader');
  const requested = [];
  page.on('request', (request) => requested.push(request.url()));
  await editStatus(page, ({ sinks }) => { sinks[0].dead_letters = 3; });
  await page.locator('.letters').getByText('3 dead letters. Listing them needs a token with the admin role.').waitFor();
  assert.deepEqual(requested.filter((url) => url.includes('/admin/')), []);
});
