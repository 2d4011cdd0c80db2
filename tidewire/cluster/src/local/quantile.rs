//! The quantile function behind every median and percentile that the benchmarks and the demo report.

/// How to choose a quantile that falls between two samples.
#[derive(Clone, Copy, Debug)]
pub enum QuantileMethod {
    /// The smallest sample that at least the given share of all samples does not exceed.
    NearestRank,
    /// Linear interpolation between the two neighbouring samples.
    Linear,
}

/// Sorts `samples` and returns their quantile at `share`, from 0 to 1. Returns `None` if there are no samples.
pub fn quantile(samples: &mut [f64], share: f64, method: QuantileMethod) -> Option<f64> {
    samples.sort_unstable_by(f64::total_cmp);
    let last = samples.len().checked_sub(1)? as f64;
    let position = match method {
        QuantileMethod::NearestRank => (samples.len() as f64 * share).ceil() - 1.0,
        QuantileMethod::Linear => last * share,
    };
    let position = position.clamp(0.0, last);
    let (low, high) = (samples[position.floor() as usize], samples[position.ceil() as usize]);
    // Interpolating from an infinite sample, such as a ratio with a zero divisor, would give NaN.
    Some(if low.is_infinite() { low } else { low + (high - low) * position.fract() })
}

#[cfg(test)]
mod tests {
    use super::QuantileMethod::{Linear, NearestRank};
    use super::*;

    #[test]
    fn quartiles_lie_between_their_neighbours() {
        let mut values = [5.0, 1.0, 3.0, 2.0, 4.0];
        assert_eq!(
            [0.0, 0.25, 0.5, 0.75, 1.0].map(|share| quantile(&mut values, share, Linear).unwrap()),
            [1.0, 2.0, 3.0, 4.0, 5.0]
        );
        assert!((quantile(&mut [1.0, 2.0], 0.25, Linear).unwrap() - 1.25).abs() < 1e-9);
    }

    #[test]
    fn the_nearest_rank_is_always_a_sample() {
        let quantiles = [0.0, 0.5, 0.51, 1.0].map(|share| quantile(&mut [2.0, 1.0], share, NearestRank));
        assert_eq!(quantiles, [1.0, 1.0, 2.0, 2.0].map(Some));
    }

    #[test]
    fn empty_and_infinite_samples_do_not_give_nan() {
        for method in [NearestRank, Linear] {
            assert_eq!(quantile(&mut [], 0.5, method), None);
            assert_eq!(quantile(&mut [f64::INFINITY], 0.5, method), Some(f64::INFINITY));
        }
    }
}
