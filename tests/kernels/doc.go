// Package kernels tests "Older kernels" in docs/agent.md on real processes. A seccomp filter takes
// from the agent and its clients what an older kernel lacks. Each kernel is tried with an agent
// on the host, in a PID namespace of its own, and under hidepid=2.
//
// "make release-check STEPS=platforms" checks that the imitation is true: it runs the same test without a filter
// on a real older kernel, in QEMU (qemu.sh). It does so for amd64, and for arm64, whose programs no other test runs.
package kernels
