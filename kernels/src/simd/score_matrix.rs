//! The matrix of scores, compiled for each level.

use pulp::{Simd, WithSimd};

use crate::platform::isa::Level;
use crate::shared::score_matrix::Strip;

pub(crate) fn fill(level: Level, strip: Strip<'_>) {
    level.dispatch(Fill(strip));
}

struct Fill<'a>(Strip<'a>);

impl WithSimd for Fill<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) {
        self.0.fill();
    }
}
