# Prints "make help" and "make help-all". A target is listed if its line ends with "## GROUP: what it does".

function show(group, title) {
	if (!(group in targets)) return
	printf "%s%s:\n%s", shown++ ? "\n" : "", title, targets[group]
	delete targets[group]
}

/^[a-z-]+:.*## / {
	text = substr($0, index($0, "## ") + 3)
	group = substr(text, 1, index(text, ":") - 1)
	targets[group] = targets[group] sprintf("  make %-20s %s\n", substr($1, 1, length($1) - 1), substr(text, length(group) + 3))
}

END {
	show("use", "Try and install")
	show("check", "Check a change")
	show("clients", "Test the clients")
	show("platforms", "Test on platforms")
	show("faults", "Search for bugs")
	show("publish", "Publish")
	for (group in targets) show(group, "Other targets")
}
