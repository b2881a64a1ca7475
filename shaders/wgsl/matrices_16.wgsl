
// The matrices of NVIDIA and AMD.
const SIDE: u32 = 16u;
const MIN_LANES: u32 = 32u;
alias Left = coop_mat16x16<f16, A>;
alias Right = coop_mat16x16<f16, B>;
alias Sums = coop_mat16x16<f32, C>;
