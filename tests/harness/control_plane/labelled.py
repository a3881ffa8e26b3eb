"""Gives the subnet of a history's workload through a pod label, so that the judges need not know of labels.

With the source `ALONE`, the label is the subnet. With `WITH_CONFIG`, a config tells the two subnets of a
label apart: a and b have the label a, c and d the label c, and so on. Without a source, there is no label.
"""

LABEL = "example.com/tier"
ALONE, WITH_CONFIG = "alone", "with a config"
SOURCES = (ALONE, WITH_CONFIG)
_CONFIGS = ("first", "second")


def extractors(source, of_config, **more):
    """``of_config`` reads the key `subnet` from a config. ``more`` are fields of the label's extractor."""
    of_label = {"name": "subnet" if source == ALONE else "tier", "podLabel": LABEL, **more}
    return {ALONE: [of_label], WITH_CONFIG: [of_config, of_label]}.get(source, [of_config])


def split(source, subnet):
    """Return the value of the label and that of the config. Each may be None."""
    if not (source and subnet):
        return None, subnet or None
    if source == ALONE:
        return subnet, None
    second = (ord(subnet[0]) - ord("a")) % 2
    return chr(ord(subnet[0]) - second) + subnet[1:], _CONFIGS[second]


def join(label, config):
    """Return the subnet."""
    return chr(ord(label[0]) + _CONFIGS.index(config)) + label[1:] if config else label
