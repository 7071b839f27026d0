"""Sphinx's settings for the manual's site."""

project = "RaftLock"
extensions = ["myst_parser", "sphinx_copybutton"]

# The pages link to headings as GitHub names them.
myst_heading_anchors = 6
highlight_language = "text"
# Sphinx would turn the two hyphens of a flag into a dash.
smartquotes = False
# Examples with "..." are not valid in their language.
suppress_warnings = ["misc.highlighting_failure"]

html_theme = "furo"
html_title = project
html_static_path = ["static"]
html_css_files = ["manual.css"]
html_favicon = "static/icon.svg"
html_copy_source = False
html_show_copyright = False
html_use_index = False
templates_path = ["templates"]

# Of a terminal session, copy the commands without prompts and output.
copybutton_prompt_text = "$ "
copybutton_line_continuation_character = "\\"
