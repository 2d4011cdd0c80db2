//! [`Planner`]: finds what this site still has to do in one tree after another site has returned. Changes no data.

use std::collections::BTreeSet;

use tidewire_core::dead_letters::Letter;
use tidewire_core::error::ErrorKind;
use tidewire_core::health::ProblemKind;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::reports::SiteView;
use tidewire_core::transport::refusal::RefusalKind;
use tidewire_core::tree::{ApplyTarget, LogView, Tree};

use super::messages::{Findings, Wait};
use crate::cluster::retirement::driver::Retirements;
use crate::cluster::retirement::notice::Notice;
use crate::cluster::retirement::obstacle::writes;
use crate::cluster::retirement::survey::writes_of;
use crate::cluster::trees::gauges::tree_letters_problem;
use crate::config::{Dial, Peer};
use crate::status::{
    Direction, HealthProblem, Member, PeerState, PeerStatus, ProblemSeverity, problem_kinds,
};

/// The problems that a seed from their peer resolves.
const NEED_SEED: [ProblemKind; 2] = [problem_kinds::LOG_WENT_BACK, problem_kinds::RETIRED_WRITES_NEED_SEED];
/// The problems that need a decision, because their remedy can discard writes.
const NEED_OPERATOR: [ProblemKind; 3] =
    [problem_kinds::LOG_RECREATED, problem_kinds::SITE_DUPLICATE, problem_kinds::RESTORE_BLOCKED];
/// The problems that are normal during a return, and end by themselves.
const PASSING: [ProblemKind; 6] = [
    problem_kinds::RETIRED,
    problem_kinds::RETIREMENT_DISPUTED,
    problem_kinds::RESTORING,
    problem_kinds::CATCHING_UP,
    problem_kinds::FINISHING_CATCH_UP,
    problem_kinds::RESEEDING,
];
/// The problems that the planner finds in the tree itself, because health learns of them with a delay.
const FOUND_IN_TREE: [ProblemKind; 2] = [problem_kinds::DEAD_LETTERS, problem_kinds::STREAM_ROLLED_BACK];
/// The problems that work has because its owner is lost, and that health may report until shortly after a handover.
const OF_LOST_OWNER: [ProblemKind; 2] =
    [problem_kinds::SINK_OWNER_UNREACHABLE, problem_kinds::CONSUMER_HOME_SEALED];
/// The number of stream epochs that are searched for rolled-back items without yielding.
const EPOCHS_AT_ONCE: usize = 500;

fn is_any(problem: &HealthProblem, kinds: &[ProblemKind]) -> bool {
    kinds.iter().any(|kind| problem.is(*kind))
}

/// Returns whether a peer may seed a tree, and can be compared with first.
fn can_seed(peer: &Peer, tree: &TreeName) -> bool {
    (peer.accept_forwarded || peer.dial == Dial::In)
        && peer.brings(tree)
        && peer.gets(tree)
        && peer.mailbox.is_none()
}

/// The state of this site when a request arrived, which all its trees share.
pub(super) struct SiteState {
    problems: Vec<HealthProblem>,
    links: Vec<PeerStatus>,
    members: Vec<Member>,
    /// For each tree, the other sites that have reported on it.
    reporters: Vec<BTreeSet<ClusterId>>,
}

impl SiteState {
    pub(super) fn of(retirements: &Retirements, problems: Vec<HealthProblem>) -> Self {
        let reporters = |tree: &Tree| {
            tree.reports().received().iter().map(|received| received.report.site.clone()).collect()
        };
        let reporters = retirements.trees.all().iter().map(reporters).collect();
        Self { problems, links: retirements.links.status(), members: retirements.links.members(), reporters }
    }

    pub(super) fn mailbox_peers(&self, tree: &TreeName) -> Vec<String> {
        let peers =
            self.members.iter().filter(|member| !member.sealed).filter_map(|member| member.peer.as_ref());
        let by_mail = peers.filter(|peer| peer.mailbox.is_some() && peer.exchanges(tree.as_str()));
        by_mail.map(|peer| peer.id.clone()).collect()
    }

    fn member(&self, site: &ClusterId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == site.as_str())
    }

    fn peer(&self, site: &ClusterId) -> Option<&Peer> {
        self.member(site)?.peer.as_ref()
    }
}

/// One thing that a site does for a tree.
pub(super) enum Step {
    /// Lifts a pause or a seal of the returning site.
    Resume,
    Reseed(ClusterId),
    /// Fetches the writes that do not fit among the dead letters in a seed from their origin.
    ReseedOverflow(ClusterId),
    /// Settles the dead letters of a stream, and appends its rolled-back items.
    AppendItems(String),
    /// Makes a returning edge site the home of a stream again, so that it can append while its line is down.
    ReturnStream(String),
    /// Recovers the values of stale dead letters from a peer that has applied them, and then removes the dead letters.
    SettleLetters {
        holder: ClusterId,
        letters: Vec<Letter>,
    },
}

/// Examines one tree for one request.
pub(super) struct Planner<'a> {
    pub(super) retirements: &'a Retirements,
    pub(super) state: &'a SiteState,
    pub(super) tree: &'a Tree,
    pub(super) requester: &'a ClusterId,
    /// The site that has returned, or was retired.
    pub(super) site: ClusterId,
}

impl Planner<'_> {
    /// Returns the next steps, and the findings that describe them and everything else.
    pub(super) async fn plan(&self) -> (Vec<Step>, Findings) {
        let mut findings = Findings::default();
        let steps = self.find_steps(&mut findings).await;
        self.check_other_trees(&mut findings);
        findings.planned = steps.iter().map(|step| self.describe(step)).collect();
        if steps.is_empty() && findings.waits.is_empty() {
            self.retirements.with_work(&self.tree.identity().tree, |work| work.reseeds = 0);
        }
        (steps, findings)
    }

    /// Warns if this site shares a tree with the returning one that the request does not cover.
    fn check_other_trees(&self, findings: &mut Findings) {
        let (me, Self { site, requester, .. }) = (self.retirements.context.id(), self);
        let is_uncovered =
            |others: &BTreeSet<ClusterId>| others.contains(site) && !others.contains(*requester);
        if *requester != me && self.state.reporters.iter().any(is_uncovered) {
            let warning =
                format!("{me} shares trees with {site} that {requester} lacks; run the command on {me} too");
            findings.warnings.push(warning);
        }
    }

    pub(super) fn describe(&self, step: &Step) -> String {
        let (me, name) = (self.retirements.context.id(), &self.tree.identity().tree);
        match step {
            Step::Resume => format!("{me}: resume {}", self.site),
            Step::Reseed(giver) | Step::ReseedOverflow(giver) => {
                format!("{me}: reseed tree {name} from {giver}")
            }
            Step::AppendItems(path) => {
                format!("{me}: append the rolled-back items of stream {path:?} of tree {name}")
            }
            Step::ReturnStream(path) => {
                format!("{me}: give stream {path:?} of tree {name} back to {}", self.site)
            }
            Step::SettleLetters { holder, letters } => format!(
                "{me}: recover {} from the dead letters of tree {name}, with a seed from {holder} if needed",
                writes(letters.len() as u64)
            ),
        }
    }

    async fn find_steps(&self, findings: &mut Findings) -> Vec<Step> {
        let (me, site, name) = (self.retirements.context.id(), &self.site, &self.tree.identity().tree);
        if site != me && self.retirements.table().is_retired(site) {
            let advice = format!("run `tidewire peers resume {site}` on {me}");
            findings.waits.push(Wait::new(format!("{me} has not readmitted {site}"), advice));
            return Vec::new();
        }
        if self.state.member(site).is_some_and(|member| member.paused || member.sealed) {
            if self.may_resume() {
                return vec![Step::Resume];
            }
            findings.obstacles.push(format!(
                "{me} has paused or sealed {site}, and {} may not seed all of its trees; run the command on {me}",
                self.requester
            ));
            return Vec::new();
        }
        let late = self.retirements.homes.late_copies(self.tree);
        if !late.is_empty() {
            // The refusal may be from before a rejoin.
            self.retirements.links.greet_again(name);
            findings.late_copies.extend(late.into_iter().map(|(_, remedy)| remedy));
            return Vec::new();
        }
        let giver = self.sort_problems(findings);
        if let Some((giver, bytes)) = self.retirements.links.seed_of(name) {
            let text = format!("{me} has received {bytes} bytes of a snapshot of tree {name} from {giver}");
            findings.waits.push(Wait::active(text));
            return Vec::new();
        }
        // Repeating a request would confirm a loss that the first seed was refused for. Health describes the wait.
        if self.tree.seed_wish().is_some() {
            findings.waits.push(Wait::new(format!("{me} is waiting for a snapshot of tree {name}"), ""));
            return Vec::new();
        }
        if let Some(giver) = giver {
            return vec![Step::Reseed(giver)];
        }
        self.check_links(findings);
        if self.is_overflowing() {
            return vec![Step::ReseedOverflow(self.site.clone())];
        }
        // Items can seem rolled back, and more dead letters can follow, until all writes have arrived. But they never do
        // if the dead letters have filled their store.
        if !findings.waits.is_empty() && !self.is_short_of_letter_space() {
            return Vec::new();
        }
        let mut steps: Vec<Step> = self.affected_streams().await.into_iter().map(Step::AppendItems).collect();
        steps.extend(self.plan_letters(findings));
        if steps.is_empty() && findings.waits.is_empty() {
            steps.extend(self.streams_to_return().into_iter().map(Step::ReturnStream));
        }
        steps
    }

    /// Returns the streams that this site has inherited from the returning edge site, and has not continued.
    fn streams_to_return(&self) -> Vec<String> {
        let check = || self.retirements.homes.check_can_be_home(self.tree, &self.site);
        let is_fit = self.state.peer(&self.site).is_some_and(|peer| peer.dial == Dial::In)
            && !check().is_err_and(|error| error.kind() == ErrorKind::Refused);
        if is_fit { self.tree.stream_admin().unused_takeovers(&self.site) } else { Vec::new() }
    }

    /// Returns whether the returning site's link is refused for lack of room for its dead letters, and a seed can help.
    fn is_overflowing(&self) -> bool {
        let (site, name) = (&self.site, &self.tree.identity().tree);
        let is_refused = |link: &PeerStatus| {
            link.id == site.as_str()
                && link.tree == name.as_str()
                && link.direction == Direction::Receive
                && link.reason.as_deref().and_then(RefusalKind::from_reason)
                    == Some(RefusalKind::DeadLettersFull)
        };
        // The refusal is still shown for a moment after the seed has brought the writes.
        let report = self.tree.reports().site(site).and_then(|view| view.report);
        report.is_some_and(|report| {
            report.newest.get(site.tag()) > self.tree.partners().applied_up_to(site.tag())
        }) && self.state.links.iter().any(is_refused)
            && self.state.peer(site).is_some_and(|peer| can_seed(peer, name))
    }

    /// Returns the peers that may seed the tree, and can be compared with first.
    pub(super) fn comparable_peers(&self) -> Vec<&str> {
        let active = self.state.members.iter().filter(|member| !member.sealed);
        let peers = active.filter_map(|member| member.peer.as_ref());
        peers.filter(|peer| can_seed(peer, &self.tree.identity().tree)).map(|peer| peer.id.as_str()).collect()
    }

    pub(super) fn is_older_copy(&self) -> bool {
        let name = self.tree.identity().tree.as_str();
        let mut of_tree =
            self.state.problems.iter().filter(|problem| problem.subject.tree.as_deref() == Some(name));
        of_tree.any(|problem| problem.is(problem_kinds::LOG_WENT_BACK))
    }

    pub(super) fn is_short_of_letter_space(&self) -> bool {
        ApplyTarget::parking(self.tree).is_some_and(|parking| parking.bytes > parking.most_bytes / 2)
    }

    /// A pause or a seal applies to all trees, so lifting it takes the same rights as a readmission.
    fn may_resume(&self) -> bool {
        let (me, notice) =
            (self.retirements.context.id(), Notice::readmission(1, self.requester, &self.site));
        self.requester == me || self.retirements.read_inbox().is_authorized(me, &notice, &[self.requester])
    }

    /// Adds the health problems of the tree to `findings`. Returns the peer from which one of them asks for a seed.
    fn sort_problems(&self, findings: &mut Findings) -> Option<ClusterId> {
        let (me, name, mut giver) = (self.retirements.context.id(), self.tree.identity().tree.as_str(), None);
        for problem in &self.state.problems {
            let tree = problem.subject.tree.as_deref();
            if problem.is(problem_kinds::TREE_DAMAGED) {
                // Such a tree is closed, so it has no answer of its own.
                findings.obstacles.push(format!("{me}: {problem}"));
                continue;
            }
            if tree.is_some_and(|tree| tree != name) || is_any(problem, &FOUND_IN_TREE) {
                continue;
            }
            if is_any(problem, &NEED_SEED) {
                giver = giver.or_else(|| ClusterId::new(problem.subject.peer.as_ref()?).ok());
            } else if is_any(problem, &NEED_OPERATOR) {
                findings.obstacles.push(format!("{me}: {problem}"));
            } else if is_any(problem, &PASSING) {
                findings.waits.push(Wait::new(format!("{me} reports {}", problem.kind), problem));
            } else if tree.is_some() {
                findings.warnings.push(format!("{me}: {problem}"));
            }
        }
        giver
    }

    /// Waits until the links between the returning site and the others work, and their writes have arrived.
    fn check_links(&self, findings: &mut Findings) {
        let (me, name) = (self.retirements.context.id(), &self.tree.identity().tree);
        let is_involved = |other: &str| *me == self.site || other == self.site.as_str();
        let links =
            self.state.links.iter().filter(|link| link.tree == name.as_str() && link.mailbox.is_none());
        for link in links.filter(|link| is_involved(&link.id)) {
            let (other, reason) = (&link.id, link.reason.as_deref().unwrap_or(link.state.name()));
            let is_sealed = self.state.members.iter().any(|member| member.sealed && member.id == *other);
            if link.direction == Direction::Send && !link.state.is_flowing() && !is_sealed {
                findings
                    .waits
                    .push(Wait::new(format!("{me} is not sending tree {name} to {other} yet"), reason));
            } else if link.direction == Direction::Receive && link.state == PeerState::Refused && !is_sealed {
                findings.waits.push(Wait::new(format!("{me} refuses tree {name} from {other}"), reason));
            }
        }
        for SiteView { site: other, report, .. } in self.tree.reports().sites() {
            let is_received = match self.state.peer(&other) {
                Some(peer) => peer.brings(name) && peer.mailbox.is_none(),
                None => self.tree.origins().iter().any(|(origin, _)| *origin == other),
            };
            let applied = self.tree.partners().applied_up_to(other.tag());
            let is_dialled = self.state.peer(&other).is_some_and(|peer| peer.send);
            let is_behind = report.map_or(is_dialled, |report| report.newest.get(other.tag()) > applied);
            if is_involved(other.as_str()) && is_received && is_behind {
                let count = writes(writes_of(self.tree, &other).0);
                let text = format!("{me} has {count} of {other} in tree {name}, and is waiting for more");
                findings.waits.push(Wait::new(text, format!("see `tidewire status` on {me}")));
            }
        }
    }

    /// Returns the streams that have dead letters, or rolled-back items that no operator has dismissed.
    async fn affected_streams(&self) -> BTreeSet<String> {
        let letters = self.tree.dead_letters();
        let mut paths: BTreeSet<String> =
            letters.iter().filter_map(Tree::stream_of_letter).map(str::to_owned).collect();
        let mut after: Option<String> = None;
        loop {
            let (found, next) = self.tree.stream_admin().find_rolled_back(after.as_deref(), EPOCHS_AT_ONCE);
            for path in found {
                if self.retirements.rolled_back.undismissed_items(self.tree, &path).await.is_some() {
                    paths.insert(path);
                }
            }
            if next.is_none() {
                return paths;
            }
            after = next;
            tokio::task::yield_now().await;
        }
    }

    /// Plans the recovery of the stale dead letters of one origin. Other dead letters have a cause that needs an operator.
    fn plan_letters(&self, findings: &mut Findings) -> Option<Step> {
        let (me, name) = (self.retirements.context.id(), &self.tree.identity().tree);
        let (mut letters, reaped) = (self.tree.dead_letters(), self.tree.progress().reaped);
        letters.retain(|letter| Tree::stream_of_letter(letter).is_none());
        let is_stale = |letter: &Letter| letter.hlc <= reaped && letter.parsed().next().is_some();
        let Some(origin) = letters.iter().find(|letter| is_stale(letter)).map(|letter| letter.origin) else {
            let problem =
                tree_letters_problem(&self.retirements.context, self.tree).filter(|_| !letters.is_empty());
            findings.obstacles.extend(problem.map(|problem| format!("{me}: {problem}")));
            return None;
        };
        letters.retain(|letter| letter.origin == origin && is_stale(letter));
        let (newest, interest) = (letters.iter().map(|letter| letter.hlc).max()?, self.tree.interest());
        let is_holder = |view: &SiteView| {
            let has_writes = view.copy.as_ref().is_some_and(|copy| {
                copy.interest.includes(&interest)
                    && (view.site.tag() == origin || copy.holds_until(origin) >= newest)
            });
            has_writes && self.state.peer(&view.site).is_some_and(|peer| can_seed(peer, name))
        };
        let holders = self.tree.reports().sites().into_iter().filter(is_holder);
        let Some(holder) = holders.map(|view| view.site).max_by_key(|site| site.tag() == origin) else {
            let origin = self.tree.origin_name(origin);
            findings.waits.push(Wait::new(
                format!("{me} has dead letters of {origin} in tree {name}, and no peer that can seed it has those writes"),
                format!(
                    "see `tidewire dead-letters list {name}` on {me}, and write the values that you need again \
                     before you drop them"
                ),
            ));
            return None;
        };
        Some(Step::SettleLetters { holder, letters })
    }

    /// Describes the consumers, sinks and sources that this site has inherited and that do not work here.
    pub(super) fn inherited_problems(&self) -> Vec<String> {
        let (table, name) = (self.retirements.table(), self.tree.identity().tree.as_str());
        let Some(estate) = table.retirement(&self.site).and_then(|record| record.estates.get(name)) else {
            return Vec::new();
        };
        let is_inherited = |problem: &&HealthProblem| {
            let subject = &problem.subject;
            let items = [
                (&subject.consumer, &estate.consumers),
                (&subject.sink, &estate.sinks),
                (&subject.source, &estate.sources),
            ];
            subject.tree.as_deref() == Some(name)
                && problem.severity > ProblemSeverity::Notice
                && !is_any(problem, &OF_LOST_OWNER)
                && items
                    .iter()
                    .any(|(item, list)| item.as_ref().is_some_and(|item| list.names.contains(item)))
        };
        let problems = self.state.problems.iter().filter(is_inherited);
        problems.map(|problem| format!("on the heir {}: {problem}", self.retirements.context.id())).collect()
    }
}
