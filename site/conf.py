"""Sphinx's settings for the manual's site."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parent))

project = "RaftLock"
extensions = ["myst_parser", "sphinx_copybutton", "markup"]

# The pages link to headings as GitHub names them.
myst_heading_anchors = 6
highlight_language = "text"
# Sphinx would turn the two hyphens of a flag into a dash.
smartquotes = False
# Examples with "..." are not valid in their language.
suppress_warnings = ["misc.highlighting_failure"]

html_theme = "theme"
html_theme_path = ["."]
# The colours, fonts and icons are those of the demo.
html_static_path = ["../internal/page/look.css", "../internal/page/icon.svg"]
html_permalinks_icon = "#"
html_copy_source = False
html_use_index = False

# Of a terminal session, copy the commands without prompts and output.
copybutton_prompt_text = "$ "
copybutton_line_continuation_character = "\\"
