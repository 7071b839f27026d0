package backup

import "bufio"

// compressors maps common compression programs to the first bytes of their files.
var compressors = map[string]string{
	"gzip":  "\x1f\x8b",
	"bzip2": "BZh",
	"xz":    "\xfd7zXZ\x00",
	"zstd":  "\x28\xb5\x2f\xfd",
	"lz4":   "\x04\x22\x4d\x18",
}

// Compressor returns the program that has compressed r's data, or "". It consumes nothing.
// Each of these programs decompresses to standard output with -dc.
func Compressor(r *bufio.Reader) string {
	for program, magic := range compressors {
		if head, _ := r.Peek(len(magic)); string(head) == magic {
			return program
		}
	}
	return ""
}
