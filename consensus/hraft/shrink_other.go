//go:build !linux

package hraft

import "os"

func punchHole(*os.File, int64, int64) {}

func reserve(*os.File) {}
