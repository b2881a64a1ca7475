//! Earlier names. The compiler does not warn about a re-export.

#[deprecated(note = "use `ratios`")]
pub use crate::record::ratios as standing;
#[deprecated(note = "use `kernels`")]
pub use crate::suites::kernels as workloads;

pub mod given {
    pub use crate::harness::user_data::UserData;

    #[deprecated(note = "use `UserData`")]
    pub type Given = UserData;
}
