// Prelude: sums over a workgroup, so that one invocation updates a global counter instead of all of them.

var<workgroup> workgroup_totals: array<atomic<u32>, 2>;

// The sum of `own` over all invocations, modulo 2³². All of them must call it; it is also a workgroup barrier.
fn workgroup_sum(own: vec2<u32>, index: u32) -> vec2<u32> {
    workgroupBarrier();
    if index < 2u {
        atomicStore(&workgroup_totals[index], 0u);
    }
    workgroupBarrier();
    atomicAdd(&workgroup_totals[0], own.x);
    atomicAdd(&workgroup_totals[1], own.y);
    workgroupBarrier();
    return vec2(atomicLoad(&workgroup_totals[0]), atomicLoad(&workgroup_totals[1]));
}
