//! The faults and commands of a [`MailboxRun`].

use tidewire_cluster::status::Direction;
use tidewire_mailbox::MailboxFaults;
use tidewire_tests::MailboxRoute;

use super::SECOND;
use super::run::MailboxRun;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// From now on, one mailbox loses, delays, repeats, truncates and alters messages, and fails writes.
    Damage,
    /// One mailbox becomes unavailable or read-only.
    Block,
    /// One mailbox works again.
    Repair,
    /// A copy of a message is put into the mailbox of another pair of sites.
    Misdeliver,
    /// The operator runs `peers resend`, whether or not a bundle is missing.
    Resend,
    /// A fault of the other simulations: a crash or a start, or a fault of a live link, a disk or a clock.
    Fault,
}

impl Step {
    /// The steps that neither start nor stop a site.
    pub(super) const OF_MAILBOXES: [Self; 6] =
        [Self::Damage, Self::Damage, Self::Block, Self::Repair, Self::Misdeliver, Self::Resend];
    pub(super) const ALL: [Self; 10] = [
        Self::Damage,
        Self::Damage,
        Self::Block,
        Self::Repair,
        Self::Misdeliver,
        Self::Resend,
        Self::Fault,
        Self::Fault,
        Self::Fault,
        Self::Fault,
    ];
}

impl MailboxRun {
    /// Takes one of `steps`, writes to the other trees, and lets some time pass.
    pub(super) async fn step(&mut self, steps: &[Step]) {
        let (step, route) =
            (steps[self.pick(steps.len())], self.routes[self.pick(self.routes.len())].clone());
        let (mailbox, random) = (&route.mailbox, self.world.random.fork());
        println!("{step:?} {} to {}", route.from, route.to);
        match step {
            Step::Damage => {
                let [lose, delay, repeat, truncate, alter, fail] =
                    [(); 6].map(|()| random.below(3) as f64 * 0.15);
                let faults =
                    MailboxFaults { lose, delay, repeat, truncate, alter, fail, max_delay: 15 * SECOND };
                mailbox.set_faults(faults, random);
            }
            Step::Block if random.chance(0.5) => mailbox.set_unavailable(true),
            Step::Block => mailbox.set_read_only(true),
            Step::Repair => {
                mailbox.set_faults(MailboxFaults::default(), random);
                mailbox.set_unavailable(false);
                mailbox.set_read_only(false);
            }
            Step::Misdeliver => self.misdeliver(&route),
            Step::Resend => self.resend(&route).await,
            Step::Fault => self.world.fault().await,
        }
        for at in 0..self.follower {
            self.other_writes.write(&self.world, at).await;
        }
        self.watch_for(SECOND / 2 * (1 + self.pick(4) as u32)).await;
    }

    fn misdeliver(&self, route: &MailboxRoute) {
        let wrong = &self.routes[self.pick(self.routes.len())];
        let messages = route.mailbox.messages();
        if messages.is_empty() || (wrong.from, wrong.to) == (route.from, route.to) {
            return;
        }
        let (channel, id) = &messages[self.pick(messages.len())];
        let message = route.mailbox.take(channel, *id).expect("it was just listed");
        route.mailbox.insert(channel, *id, message.clone());
        wrong.mailbox.insert(channel, *id, message);
    }

    async fn resend(&mut self, route: &MailboxRoute) {
        let Some(cluster) = self.world.sites[route.from].cluster() else { return };
        let peer = self.world.sites[route.to].id().as_str();
        let mut links = cluster.status().peers;
        links.retain(|link| link.id == peer && link.direction == Direction::Send);
        let Some(link) = links.get(self.pick(links.len().max(1))) else { return };
        let written = link.mailbox.as_ref().map_or(0, |status| status.bundle);
        // The number 0 asks for a seed, after which the logs of the sites would differ.
        let is_seed = self.trims && self.world.random.chance(0.4);
        let from = if is_seed { 0 } else { 1 + self.world.random.below(written + 1) };
        let result = cluster.resend_bundles(peer, Some(&link.tree), from).await;
        println!("  tree {} from {from}: {result:?}", link.tree);
        if result.is_ok() {
            self.seen.insert(if is_seed { "seed" } else { "resend" }.to_owned());
        }
    }
}
