"""Usage: animate.py FILE SECONDS...

Cuts the tall PNG in FILE into frames of equal height, and shows each for its seconds, in a loop.
Browsers and forges play the result like a GIF. The frames arrive as one picture because they must
share a palette.
"""

import sys

from PIL import Image

durations = [float(seconds) * 1000 for seconds in sys.argv[2:]]
strip = Image.open(sys.argv[1])
height, rest = divmod(strip.height, len(durations))
assert not rest, "the frames have one height"

tops = range(0, strip.height, height)
first, *others = [strip.crop((0, top, strip.width, top + height)) for top in tops]
first.save(sys.argv[1], append_images=others, duration=durations, optimize=True)
