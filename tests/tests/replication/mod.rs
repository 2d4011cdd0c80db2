//! Claims about links, relays, seeds and the order in which sites apply writes.

mod bootstrap;
mod causality;
mod closed_order;
mod dead_letters;
mod flow;
mod full_buffers;
mod interest;
mod interest_changes;
mod left_out;
mod membership;
mod merged;
mod new_sites;
mod no_loops;
mod older_log;
mod on_demand;
mod peers;
mod relay;
mod reports;
mod rights;
mod stable;
mod starting;
mod survivors;
mod trace;
mod verbatim;
mod verify;
mod widening;
