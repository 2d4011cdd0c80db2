//! The admin command that accepts a problem. The status lists them.

use super::Parameter;
use super::endpoint::commands;
use super::schema::responses;

commands! {
    /// Accept one possible loss, or acknowledge a notice
    AcceptProblem: Post "/v1/admin/problems/{id}/accept", Admin {
        id: String = Parameter::path("The id of one of the problems in the status.").example("3f9c01b27a"),
    } -> AcceptedProblem, "The problem is no longer reported."
    => |site| AcceptedProblem { accepted: site.accept_problem(&id).await?.description };
}

responses! {
    /// A problem that an operator has accepted.
    pub struct AcceptedProblem {
        /// Its description.
        pub accepted: String,
    }
}
