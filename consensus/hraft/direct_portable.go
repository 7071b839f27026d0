//go:build !linux || portable

package hraft

// direct stands for O_DIRECT, which macOS lacks.
const direct = 0
