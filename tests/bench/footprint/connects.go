package main

import (
	"errors"
	"os"
	"regexp"
	"strconv"
)

// activeOpens matches the fifth number in the line of TCP's counters.
var activeOpens = regexp.MustCompile(`(?m)^Tcp:(?: -?\d+){4} (\d+)`)

// readConnects returns how many TCP connects were tried in this network namespace.
func readConnects() (int, error) {
	text, err := os.ReadFile("/proc/net/snmp")
	if err != nil {
		return 0, err
	}
	match := activeOpens.FindSubmatch(text)
	if match == nil {
		return 0, errors.New("/proc/net/snmp has no counters for TCP")
	}
	return strconv.Atoi(string(match[1]))
}
