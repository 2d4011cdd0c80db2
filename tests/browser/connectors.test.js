// Tests the dashboard with real servers. Rows go from PostgreSQL into one tree, through Kafka into another, and back to PostgreSQL.

import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { freePort } from './ports.js';
import { Site, findProgram, openBrowser, picture, runAction, skipWithout, until, visit } from './servers.js';

const { BROWSER_SCRATCH, SCRIPTS } = process.env;
const [KAFKA, POSTGRES] = ['kafka', 'postgres'].map((name) => join(BROWSER_SCRATCH, name));
const script = (name, ...words) => promisify(execFile)(join(SCRIPTS, name), words);
const hasPostgres = !execFileSync(join(SCRIPTS, 'stores'), ['missing'], { encoding: 'utf8' }).split('\n').includes('postgres');
const skip = skipWithout(hasPostgres && findProgram(['psql']), 'PostgreSQL') || skipWithout(findProgram(['java']) && findProgram(['mvn']), 'Java or Maven');

describe('real connectors', { skip }, () => {
  let browser;
  let site;
  let brokers;
  let database;
  let password;

  const sql = (statements) => execFileSync('psql', ['-qAt', '-v', 'ON_ERROR_STOP=1', database, '-c', statements],
    { env: { ...process.env, PGPASSWORD: password }, encoding: 'utf8' }).trim();
  const open = (context, fragment) => visit(context, browser, `${site.url}/#/${fragment}`);
  const row = (page, name) => page.getByRole('row', { name });

  before(async () => {
    const [kafkaPort, postgresPort] = [await freePort(), await freePort()];
    [browser, site] = await Promise.all([openBrowser(), Site.new('eu-west')]);
    await Promise.all([script('kafka', 'start', KAFKA, '--port', kafkaPort), script('stores', 'postgres', POSTGRES, '--port', postgresPort)]);
    [brokers, database] = [`127.0.0.1:${kafkaPort}`, `postgres://tidewiretest@127.0.0.1:${postgresPort}/postgres`];
    password = readFileSync(join(POSTGRES, 'postgres.password'), 'utf8').trim();
    sql('CREATE TABLE orders (id int PRIMARY KEY, state text); CREATE PUBLICATION shop FOR TABLE orders; INSERT INTO orders VALUES (1, \'paid\')');
    const postgres = `type = "postgres"\nurl = "${database}"\npassword_file = "${POSTGRES}/postgres.password"\n`;
    const kafka = `type = "kafka"\nbrokers = "${brokers}"\ntopic = "orders"\n`;
    await site.start('[[trees]]\nname = "shop"\n[[trees]]\nname = "copy"\n'
      + `[[sources]]\nname = "from-postgres"\ntree = "shop"\n${postgres}publication = "shop"\nslot = "dashboard"\n`
      + `[[sinks]]\nname = "to-kafka"\ntree = "shop"\n${kafka}`
      + `[[sources]]\nname = "from-kafka"\ntree = "copy"\n${kafka}`
      + `[[sinks]]\nname = "to-postgres"\ntree = "copy"\n${postgres}table = "copied"\n`);
  });
  // scripts/browser stops Kafka and PostgreSQL.
  after(async () => {
    await browser?.close();
    await site?.kill();
  });

  test('sources and sinks show their servers, tables and progress, and no password', async (context) => {
    const page = await open(context, 'delivery');
    await row(page, /^from-postgres shop postgres .*running/).waitFor();
    await row(page, /^orders current 1/).waitFor();
    await row(page, /^to-kafka shop kafka .*caught up/).getByText(brokers).waitFor();
    await row(page, /^from-kafka copy kafka .*running.* [1-9] changes? applied/).waitFor();
    await row(page, /^to-postgres copy postgres .*copied.*caught up/).waitFor();
    assert.ok(!(await page.locator('body').innerText()).includes(password));
    await picture(page, 'connectors');
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.locator('.map .node', { hasText: 'from-postgres' }).getByText('1 of 1 table current').waitFor();
    assert.equal(await page.locator('.map .node').count(), 5);
    await picture(page, 'connectors-map');
  });

  test('a paused Kafka sink shows its backlog, and delivers it when it is resumed', async (context) => {
    const page = await open(context, 'delivery');
    const sink = row(page, /^to-kafka shop/);
    await (await runAction(sink, 'Pause')).getByText('Its state is now paused').waitFor();
    await page.keyboard.press('Escape');
    sql('INSERT INTO orders VALUES (2, \'open\')');
    await sink.locator('[data-head="Lag"]').getByText(/\d records?,/).waitFor();
    await (await runAction(sink, 'Resume')).getByText('Its state is now caught up').waitFor();
    await until('the row is back in PostgreSQL', () => sql('SELECT count(*) FROM copied') === '2');
  });

  test('the loss of PostgreSQL shows at its source, and not at the Kafka sink', async (context) => {
    const page = await open(context, '');
    await page.locator('.map').waitFor();
    await script('stores', 'stop', POSTGRES);
    await page.locator('.map .node.bad', { hasText: 'from-postgres' }).waitFor();
    assert.equal(await page.locator('.map .node.bad', { hasText: 'to-kafka' }).count(), 0);
  });
});
