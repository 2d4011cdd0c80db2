//! [`StallWatch`]: notices a partition that delivers nothing although it has unread messages. No I/O.

use std::time::Duration;

use tokio::time::Instant;

/// For each partition, the first unread offset and the time since which the reader has been waiting for it.
#[derive(Default)]
pub(super) struct StallWatch(Vec<(i64, Instant)>);

impl StallWatch {
    /// Forgets all waiting. While the reader is busy, a partition may merely be waiting for its turn.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns the partition that has been behind its end for the longest time without moving, and that time.
    pub(super) fn observe(&mut self, next: &[i64], ends: &[i64], now: Instant) -> Option<(usize, Duration)> {
        self.0.resize(next.len(), (-1, now));
        let partitions = self.0.iter_mut().zip(next.iter().zip(ends)).enumerate();
        let waits = partitions.filter_map(|(partition, (watched, (next, end)))| {
            if next >= end || *next != watched.0 {
                *watched = (*next, now);
            }
            (next < end).then(|| (partition, now - watched.1))
        });
        waits.max_by_key(|(_, time)| *time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stuck_partition_is_noticed_while_the_others_deliver() {
        let (mut watch, start) = (StallWatch::default(), Instant::now());
        let observe = |watch: &mut StallWatch, next: [i64; 2], ends: [i64; 2], seconds| {
            let stall = watch.observe(&next, &ends, start + Duration::from_secs(seconds));
            stall.map(|(partition, time)| (partition, time.as_secs()))
        };
        assert_eq!(observe(&mut watch, [5, 5], [5, 5], 0), None);
        assert_eq!(observe(&mut watch, [5, 5], [5, 5], 60), None);
        assert_eq!(observe(&mut watch, [5, 6], [9, 9], 61), Some((0, 1)));
        assert_eq!(observe(&mut watch, [5, 7], [9, 9], 90), Some((0, 30)));
        watch.clear();
        assert_eq!(observe(&mut watch, [5, 9], [9, 9], 91), Some((0, 0)));
    }
}
