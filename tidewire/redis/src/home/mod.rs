//! Moves a connection to the home of its tree.
//!
//! The client's site answers the commands that set up a connection. At the first other one (`placement`), it opens a
//! link to the home and describes the session (`departure`, `greeting`). The home serves an ordinary connection on that
//! link (`arrival`), and both sites only copy bytes from then on (`tunnel`). Nothing is ever sent twice.

mod arrival;
mod contacts;
mod departure;
mod greeting;
pub(crate) mod notices;
mod placement;
mod tunnel;

pub(crate) use self::contacts::HomeContacts;
pub(crate) use self::departure::{Departure, HomeLink};
pub(crate) use self::placement::{ConnectionOrigin, Placement, Route, route};
