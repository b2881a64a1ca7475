"""An exact call that will take minutes says what a recall would save."""

import numpy as np
import pytest

import tensorchain as tc


@pytest.mark.filterwarnings("error")
def test_a_long_exact_call_names_the_recall():
    rows = np.random.default_rng(0).standard_normal((1_000_000, 48), dtype=np.float32)
    # As an error, the warning ends the call.
    with pytest.raises(UserWarning, match=r"over a minute; recall=0\.9"):
        tc.search(rows, k=5, threads=1, device="cpu")
