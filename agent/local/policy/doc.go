// Package policy parses the policy file, and decides who may take, read and force-release which
// locks. It does no I/O: the caller reads the file, identifies the client, and looks up user and
// group names.
//
// A file looks like this:
//
//	rules:
//	- locks: bank/*
//	  who: [user:bank, unit:bank-worker@*.service]
//	  may: [take, read]
//	- who: anyone
//	  may: [read]
//
// It promises the following:
//
//   - The first rule that fits the caller and the lock decides. If no rule fits, the answer
//     is no.
//   - If it is not known whether a rule fits a caller, the rule allows the caller nothing,
//     and refuses the caller what it does not allow. For example, a rule for unit:bank.service
//     may meet a process whose unit the agent cannot see.
//   - A file with any mistake is refused as a whole. The error names the line of each
//     mistake, and what is allowed.
//
// The package does not know which requests are never refused, such as releases. It is not
// asked about them.
package policy
