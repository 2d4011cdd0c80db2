//! [`Quartiles`], the median and spread of a few measurements.

use serde::Serialize;

use super::quantile::{QuantileMethod, quantile};

/// Median and quartiles: each is a measured value, or lies half way between two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Quartiles {
    pub first: f64,
    pub median: f64,
    pub third: f64,
}

impl Quartiles {
    /// Computes the quartiles of the values. All are zero if there are no values.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.into_iter().collect();
        let middle = |samples: &mut [f64]| quantile(samples, 0.5, QuantileMethod::Linear);
        // This also sorts the values, so that they can be split into a lower and an upper half.
        let median = middle(&mut values).unwrap_or_default();
        let count = values.len();
        let first = middle(&mut values[..count / 2]).unwrap_or(median);
        let third = middle(&mut values[count.div_ceil(2)..]).unwrap_or(median);
        Self { first, median, third }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quartiles_are_the_middles_of_the_halves() {
        let of = |values: &[f64]| {
            let quartiles = Quartiles::of(values.iter().copied());
            (quartiles.first, quartiles.median, quartiles.third)
        };
        assert_eq!(of(&[7.0, 1.0, 3.0, 5.0, 2.0, 6.0, 4.0]), (2.0, 4.0, 6.0));
        assert_eq!(of(&[4.0, 1.0, 3.0, 2.0]), (1.5, 2.5, 3.5));
        assert_eq!(of(&[9.0]), (9.0, 9.0, 9.0));
        assert_eq!(of(&[]), (0.0, 0.0, 0.0));
    }
}
