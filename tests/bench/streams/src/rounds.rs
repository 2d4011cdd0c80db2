//! [`Plan`]: everybody's turns, round after round, so that whatever else the machine does falls on everybody.

use std::sync::Arc;
use std::time::Duration;

use crate::activity::{Ticks, synced_write_ms};
use crate::client::{Case, Figures, create, measure};
use crate::failure::Outcome;
use crate::system::{Kit, System};
use crate::workload::Workload;

/// Between the first items of two cases: no turn comes so far.
const APART: u64 = 1_000_000_000;

/// How much is measured.
#[derive(Clone, Debug)]
pub struct Plan {
    pub pairs: usize,
    pub lasting: Duration,
    pub cases: Vec<Case>,
}

/// All turns of one system.
pub struct Side {
    pub system: System,
    pub turns: Vec<Turn>,
}

/// What one turn gave.
pub struct Turn {
    /// One for each case; None where the system has no part.
    pub figures: Vec<Option<Figures>>,
    /// Before the turn.
    pub synced_write_ms: f64,
    /// Cores that others kept busy meanwhile.
    pub others: f64,
}

/// Every number of streams with every number of clients.
pub fn cases(streams: &[u64], clients: &[usize]) -> Vec<Case> {
    let pairs = streams.iter().flat_map(|streams| clients.iter().map(move |clients| (*streams, *clients)));
    pairs.zip(0..).map(|((streams, clients), at)| Case { streams, clients, first: at * APART }).collect()
}

impl Plan {
    /// All rounds. Every other one goes backwards.
    pub async fn run(&self, kit: &Kit, systems: &[System], items: &Arc<Workload>) -> Outcome<Vec<Side>> {
        let mut sides: Vec<Side> =
            systems.iter().map(|system| Side { system: *system, turns: Vec::new() }).collect();
        for round in 0..self.pairs {
            for place in 0..sides.len() {
                let at = if round % 2 == 0 { place } else { sides.len() - 1 - place };
                let side = &mut sides[at];
                let name = side.system.name();
                let turn = self.turn(side.system, kit, items).await;
                let turn = turn.map_err(|error| format!("{name}: {error}"))?;
                let rates = turn.figures.iter().flatten().map(|figures| format!("{:.0}", figures.per_second));
                let rates = rates.collect::<Vec<_>>().join(", ");
                eprintln!("round {}: {name}: {rates} requests/s", round + 1);
                side.turns.push(turn);
            }
        }
        Ok(sides)
    }

    /// A turn starts from nothing and ends with nothing running.
    async fn turn(&self, system: System, kit: &Kit, items: &Arc<Workload>) -> Outcome<Turn> {
        let synced_write_ms = synced_write_ms(&kit.dir)?;
        let before = Ticks::now()?;
        let server = system.start(kit).await?;
        let (mut figures, mut made) = (Vec::new(), Vec::new());
        for case in &self.cases {
            if !system.has(case.streams) {
                figures.push(None);
                continue;
            }
            if !made.contains(&case.streams) {
                create(system, server.port, case.streams).await?;
                made.push(case.streams);
            }
            figures.push(Some(measure(system, server.port, *case, items, self.lasting).await?));
        }
        server.stop().await?;
        Ok(Turn { figures, synced_write_ms, others: Ticks::now()?.others_since(&before) })
    }
}
