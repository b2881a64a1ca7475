//! Int8 quantisation.

use tensor_kernels::Int8Mode;

use crate::case::{Case, seeds};

#[test]
fn int8_and_back() {
    for mut case in seeds().map(Case::from_seed) {
        let mode = case.random.choose(&[Int8Mode::Symmetric, Int8Mode::MinMax]);
        case.compare(|kernels| {
            let coded = kernels.int8_quantize(case.rows(), mode).value;
            let decoded = kernels.int8_dequantize(&coded).value;
            (coded.codes().to_vec(), coded.scales().to_vec(), decoded.to_vec())
        });
    }
}
