// Layout for `conflict_matrix.wgsl`: the chunks of eight rows alternate, so that neighbours' loads are coalesced.

const INTERLEAVED = 8u;
