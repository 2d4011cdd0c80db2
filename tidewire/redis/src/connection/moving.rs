//! The steps of a connection whose tree has its home on another site.

use std::future::poll_fn;
use std::io;
use std::task::Poll;
use std::time::Duration;

use tokio::time::sleep;

use super::{CloseRequest, Connection, READ_AHEAD_BYTES};
use crate::commands;
use crate::error::CommandError;
use crate::home::{self, Departure, HomeLink, Report};

/// After this wait, the end of a client's input means that it has given up, so its commands must not run late. Before,
/// it may have closed only its sending side, as `nc` does.
const HALF_CLOSED_WAIT: Duration = Duration::from_secs(1);
const WATCHES_ELSEWHERE: CommandError = CommandError::fixed(
    "EXECABORT Transaction discarded because its keys were watched at a home, before a SELECT or AUTH",
);

impl CloseRequest {
    async fn wait(&self) {
        poll_fn(|_| if self.is_set() { Poll::Ready(()) } else { Poll::Pending }).await;
    }
}

impl Connection {
    /// Waits for the home of the parsed command, which has `length` bytes. Returns whether it was passed on.
    pub(super) async fn find_home(&mut self, length: usize, close: &CloseRequest) -> bool {
        self.resume(length);
        if self.executor.session.placement.link.is_none() {
            let (found, session) = (self.open_link(close).await, &mut self.executor.session);
            match found {
                Ok(Some(link)) => session.placement.enter(link, None),
                Ok(None) => {}
                Err(error) => _ = session.placement.failures.insert(session.database, error),
            }
        }
        let Some(link) = &mut self.executor.session.placement.link else { return false };
        let args = self.parser.args(&self.input.unread()[..length]);
        link.send(commands::find(args), args);
        self.began = None;
        true
    }

    /// Returns a new link to the home, or `None` if that is this site.
    async fn open_link(&mut self, close: &CloseRequest) -> Result<Option<HomeLink>, CommandError> {
        let mut departure = Departure::new(&mut self.executor.session, self.executor.reply.protocol)?;
        let client_left = async {
            sleep(HALF_CLOSED_WAIT).await;
            poll_fn(|cx| self.input.poll_read_ahead(&mut self.socket, cx, READ_AHEAD_BYTES)).await;
        };
        let found = tokio::select! { biased;
            () = close.wait() => None,
            () = client_left => None,
            found = departure.find_home() => Some(found?),
        };
        found.ok_or_else(|| departure.failure())
    }

    /// Returns to a parked link, unless the parsed command is incomplete or its reply is still to come.
    pub(super) fn resume(&mut self, length: usize) {
        let (args, executor) = (self.parser.args(&self.input.unread()[..length]), &mut self.executor);
        if !args.is_empty() && !executor.has_collected() && executor.session.placement.link.is_none() {
            home::resume(&mut executor.session, executor.reply.protocol);
        }
    }

    /// Passes the parsed command on to the home. Returns `false` if it must run here instead.
    pub(super) async fn pass_on(&mut self, length: usize, close: &CloseRequest) -> io::Result<bool> {
        let args = self.parser.args(&self.input.unread()[..length]);
        let command = args.get(0).and_then(|_| commands::find(args));
        let name = command.map_or("", |command| command.name);
        let is_watching = |link: &HomeLink| link.report.has(Report::WATCHING);
        let ends_watches = matches!(name, "exec" | "discard" | "unwatch")
            && args.len() == 1
            && self.executor.session.placement.parked.iter().any(is_watching);
        let changes_session = matches!(name, "auth" | "hello" | "select" | "reset" | "client|setname");
        let is_ready: fn(&HomeLink) -> bool = match changes_session || ends_watches {
            true => HomeLink::is_settled,
            false => HomeLink::has_room,
        };
        if !self.executor.session.placement.link.as_deref().is_none_or(is_ready) {
            self.relay(close, is_ready).await?;
        }
        let session = &mut self.executor.session;
        if session.is_closing || close.is_set() {
            return Ok(true);
        }
        let report = session.placement.link.as_ref().map(|link| link.report).unwrap_or_default();
        let is_in_multi = session.queued.is_some() || report.has(Report::IN_MULTI);
        // Only the home could check the watches of a parked link, and dropping that link ends them.
        if ends_watches && name == "exec" && is_in_multi {
            return Box::pin(self.close_with(&WATCHES_ELSEWHERE, close)).await.map(|()| true);
        } else if ends_watches && is_in_multi != (name == "unwatch") {
            session.placement.parked.retain(|link| !is_watching(link));
        }
        let Some(link) = &mut session.placement.link else { return Ok(false) };
        // The home queues or refuses these commands in a transaction, and for a subscriber that cannot use them.
        let runs_here = match name {
            "reset" => true,
            "select" => !report.has(Report::IN_MULTI | Report::SUBSCRIBED | Report::REFUSED_SELECT),
            _ => {
                changes_session
                    && !is_in_multi
                    && (report.has(Report::RESP3) || !report.has(Report::SUBSCRIBED))
            }
        };
        if runs_here || (command.is_some() && link.needs_replacing()) {
            session.placement.park(&mut self.executor.reply.protocol);
            return Ok(false);
        }
        link.send(command, self.parser.args(&self.input.unread()[..length]));
        // The home's limits decide whether a command is too large.
        self.parser.take_refusal();
        self.input.consume(length);
        Ok(true)
    }

    /// Sends the home's replies to the client until the link is ready or has ended.
    pub(super) async fn relay(
        &mut self,
        close: &CloseRequest,
        is_ready: fn(&HomeLink) -> bool,
    ) -> io::Result<()> {
        self.flush().await?;
        while !self.executor.session.placement.link.as_deref().is_none_or(is_ready) {
            self.began = None;
            poll_fn(|cx| {
                let is_closing = close.is_set() || self.executor.session.poll_closing(cx);
                if let Some(link) = &mut self.executor.session.placement.link {
                    link.is_ending |= is_closing
                        || (link.may_block
                            && link.has_room()
                            && self.input.poll_read_ahead(&mut self.socket, cx, READ_AHEAD_BYTES).is_ready());
                }
                let polled = self.executor.poll_home(cx);
                if self.executor.session.placement.link.as_deref().is_none_or(is_ready) {
                    Poll::Ready(())
                } else {
                    polled
                }
            })
            .await;
            self.flush().await?;
        }
        Ok(())
    }
}
