// Layout for `conflict_matrix.wgsl`: one row after the other.

const INTERLEAVED = 1u;
