"""The patches of cluster/dev/planted."""

import pytest

from holdfast_cluster.planted.main import bugs, planted_files


@pytest.mark.slow
def test_every_planted_defect_fits_the_sources():
    """If this fails, the code near a defect has changed: make its patch in planted/defects fit again."""
    text = "".join(planted_files().values())
    assert [bug for bug in bugs() if f'Planted.has("{bug}")' not in text] == []
    assert len(bugs()) > 80
