# Copies pages of the repository into one directory, and corrects their links. install.sh calls it:
#
#   awk -f deploy/pages.awk DIRECTORY <LIST
#
# Each line of the list has a file's path in the repository, and its name in the directory. Only the Markdown files
# are copied. A link to a file that is not in the list becomes text, with the file's path. Code needs no
# exception: TestLinksLeadSomewhere keeps out of the pages whatever only looks like a link.

BEGIN {
	directory = ARGV[1]
	ARGC = 1
}

{ name[$1] = $2 }

# resolve returns the path in the repository to which a page's link leads.
function resolve(page, link) {
	sub(/[^\/]*$/, "", page)
	while (sub(/^\.\.\//, "", link))
		sub(/[^\/]*\/$/, "", page)
	return page link
}

function relink(page, text, target,    anchor, path) {
	if (target ~ /^#|:/)
		return "[" text "](" target ")"
	anchor = match(target, /#.*/) ? substr(target, RSTART) : ""
	path = resolve(page, substr(target, 1, length(target) - length(anchor)))
	if (path in name)
		return "[" text "](" name[path] anchor ")"
	return text == "`" path "`" ? text : text " (`" path "` in the repository)"
}

function convert(page, line,    done, link, middle) {
	while (match(line, /\[[^][]*\]\([^) ]+\)/)) {
		done = done substr(line, 1, RSTART - 1)
		link = substr(line, RSTART + 1, RLENGTH - 2)
		line = substr(line, RSTART + RLENGTH)
		middle = index(link, "](")
		done = done relink(page, substr(link, 1, middle - 1), substr(link, middle + 2))
	}
	return done line
}

END {
	for (page in name) {
		if (page !~ /\.md$/)
			continue
		copy = directory "/" name[page]
		while ((status = (getline line <page)) > 0)
			print convert(page, line) >copy
		if (status < 0) {
			print "cannot read " page >"/dev/stderr"
			exit 1
		}
		close(page)
		close(copy)
	}
}
