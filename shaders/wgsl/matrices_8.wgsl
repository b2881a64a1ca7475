
// The matrices of Apple and Mesa's software driver.
const SIDE: u32 = 8u;
const MIN_LANES: u32 = 8u;
alias Left = coop_mat8x8<f16, A>;
alias Right = coop_mat8x8<f16, B>;
alias Sums = coop_mat8x8<f32, C>;
