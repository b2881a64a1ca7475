//! Clustered rows, with the kinds of values that strain an int8 filter.

use crate::random::Random;

const CLUSTERS: usize = 5;
const SPREAD: f32 = 0.6;

#[derive(Debug, Clone, Copy)]
pub enum Values {
    Ordinary,
    /// Every code is at its limit.
    Signs,
    /// Nearly all of a row's codes are at the same limit, so the sums are the greatest possible.
    OneSign,
    MixedNorms,
    FarFromOrigin,
    OutlierColumns,
    NearCopies,
    /// With ties and zero rows.
    Integers,
    Subnormal,
    Huge,
    DecayingColumns,
    HeavyTails,
}

impl Values {
    pub const ALL: [Self; 12] = [
        Self::Ordinary,
        Self::Signs,
        Self::OneSign,
        Self::MixedNorms,
        Self::FarFromOrigin,
        Self::OutlierColumns,
        Self::NearCopies,
        Self::Integers,
        Self::Subnormal,
        Self::Huge,
        Self::DecayingColumns,
        Self::HeavyTails,
    ];

    /// Near ties are decided in big integers, which is slow at every level.
    pub fn has_near_ties(self) -> bool {
        matches!(self, Self::OneSign | Self::MixedNorms | Self::FarFromOrigin | Self::NearCopies)
    }

    pub fn rows(self, random: &mut Random, rows: usize, dim: usize) -> Vec<f32> {
        let centres: Vec<f32> = (0..CLUSTERS * dim).map(|_| random.value()).collect();
        let mut values = Vec::with_capacity(rows * dim);
        for _ in 0..rows {
            let centre = &centres[random.below(CLUSTERS) * dim..][..dim];
            let factor = self.row_factor(random);
            for (column, &centre) in centre.iter().enumerate() {
                values.push(factor * self.component(random, column, centre));
            }
        }
        values
    }

    fn row_factor(self, random: &mut Random) -> f32 {
        match self {
            Self::OneSign | Self::HeavyTails => random.choose(&[1.0, 1.0, -1.0]),
            Self::MixedNorms => random.choose(&[1e-30, 1e-20, 1e-5, 1.0, 1e5, 1e20, 1e30]),
            Self::Integers => random.choose(&[0.0, 1.0, 1.0, 1.0, 1.0, 1.0]),
            Self::Subnormal => 1e-41,
            Self::Huge => 1e38,
            _ => 1.0,
        }
    }

    fn component(self, random: &mut Random, column: usize, centre: f32) -> f32 {
        let value = centre + SPREAD * random.value();
        match self {
            Self::Signs => value.signum(),
            Self::OneSign => (value + 2.0).signum(),
            Self::FarFromOrigin => value + 1e4,
            Self::OutlierColumns if column % 50 == 2 => 300.0 * value,
            Self::NearCopies => centre * (1.0 + 2e-7 * value),
            Self::Integers => value.round(),
            Self::DecayingColumns => value / (1.0 + column as f32).sqrt(),
            Self::HeavyTails => value.powi(5),
            _ => value,
        }
    }
}
