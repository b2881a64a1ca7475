//! Logic on 512 bits at a time, in the widest registers of a level.

use crate::platform::isa::Level;

/// One bit for each of 512 rows: a cache line.
#[derive(Clone, Copy, bytemuck::Zeroable, bytemuck::Pod)]
#[repr(C, align(64))]
pub(crate) struct Plane(pub(crate) [u64; 8]);

impl Plane {
    pub(crate) const ROWS: usize = 512;
    pub(crate) const ZERO: Self = Self([0; 8]);
    pub(crate) const FULL: Self = Self([u64::MAX; 8]);

    #[inline(always)]
    pub(crate) fn is_zero(&self) -> bool {
        self.0.iter().fold(0, |any, word| any | word) == 0
    }

    #[inline(always)]
    pub(crate) fn count_ones(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }
}

/// Bitwise operations on planes. With AVX-512 the compiler fuses these into ternary logic.
pub(crate) trait Logic: Copy {
    fn and(self, a: Plane, b: Plane) -> Plane;
    fn or(self, a: Plane, b: Plane) -> Plane;
    fn xor(self, a: Plane, b: Plane) -> Plane;
}

macro_rules! lanewise {
    ($($name:ident: $operation:ident),*) => {$(
        #[inline(always)]
        fn $name(self, mut a: Plane, b: Plane) -> Plane {
            for (a, &b) in S::as_mut_simd_u64s(&mut a.0).0.iter_mut().zip(S::as_simd_u64s(&b.0).0) {
                *a = self.$operation(*a, b);
            }
            a
        }
    )*};
}

impl<S: pulp::Simd> Logic for S {
    lanewise!(and: and_u64s, or: or_u64s, xor: xor_u64s);
}

/// Work that is compiled once for each kind of register.
pub(crate) trait WithLogic: Sized {
    /// This and all that it passes `logic` to must be `#[inline(always)]`.
    fn with_logic(self, logic: impl Logic);

    fn run(self, level: Option<Level>) {
        struct Work<W>(W);

        impl<W: WithLogic> pulp::WithSimd for Work<W> {
            type Output = ();

            #[inline(always)]
            fn with_simd<S: pulp::Simd>(self, simd: S) {
                self.0.with_logic(simd);
            }
        }

        match level {
            Some(level) => level.dispatch(Work(self)),
            None => self.with_logic(pulp::Scalar),
        }
    }
}
