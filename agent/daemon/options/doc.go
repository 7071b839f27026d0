// Package options has the settings of one agent, their defaults, and their checks.
//
// [Options.Validate] finds what would make a start fail, and [Options.Remarks] what is probably a mistake.
// Both read the files that the options name, but change none, so they may run beside the agent. Where the
// values come from is up to the caller, except for what systemd passes ([Options.FromSystemd]).
package options
