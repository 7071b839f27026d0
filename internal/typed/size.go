package typed

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// sizePattern matches a number and its unit, in lower case.
var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?)\s*([kmgt])(i?)b?$`)

// ParseSize reads a positive number of bytes with a unit. As in Kubernetes, M is 1000 x 1000 and
// Mi is 1024 x 1024.
func ParseSize(text string) (int64, error) {
	if parts := sizePattern.FindStringSubmatch(strings.ToLower(text)); parts != nil {
		number, _ := strconv.ParseFloat(parts[1], 64) // too many digits give infinity
		base, power := 1000.0, 1+strings.Index("kmgt", parts[2])
		if parts[3] == "i" {
			base = 1024
		}
		if bytes := number * math.Pow(base, float64(power)); bytes >= 1 && bytes < 1<<53 {
			return int64(bytes), nil
		}
	}
	return 0, fmt.Errorf("%.40q is not a size: give a positive number with a unit, such as 500MiB or 1.5GB", text)
}

// Size writes a number of bytes as people read it, such as "1.5 MiB".
func Size[N int64 | uint64](bytes N) string {
	if bytes < 1<<10 {
		return fmt.Sprintf("%d B", bytes)
	}
	size, units := float64(bytes)/(1<<10), "KMGTPE"
	for ; size >= 1<<10; units = units[1:] {
		size /= 1 << 10
	}
	return fmt.Sprintf("%.1f %ciB", size, units[0])
}
