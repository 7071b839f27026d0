package yamldoc

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// The work of reading a file grows with its values, and aliases let a small file repeat them without end.
const (
	// valuesMax limits a file's keys, words, lists and mappings. No valid file of 1 MiB has as many without
	// aliases, and there is room for 1,000 rules that share a list of 900 names.
	valuesMax = 1_000_000
	// valueBytes is the length at which a word counts once more, because each use reads all of it.
	valueBytes = 64
)

// checkSize returns an error if the file has too many values, once each alias is replaced by what it repeats.
func (w *Walker) checkSize(root *yaml.Node) error {
	anchored := map[*yaml.Node]float64{} // aliases of aliases can overflow any integer
	var count func(n *yaml.Node) float64
	count = func(n *yaml.Node) float64 {
		if n.Kind == yaml.AliasNode {
			values, complete := anchored[n.Alias]
			if !complete {
				w.Fail(n, "an alias is inside the value that it repeats: delete it")
			}
			return values
		}
		values := float64(1 + len(n.Value)/valueBytes)
		for _, child := range n.Content {
			values += count(child)
		}
		if n.Anchor != "" {
			anchored[n] = values
		}
		return values
	}
	if values := count(root); values > valuesMax {
		return fmt.Errorf("%s has %.12g values, counting all that its aliases repeat, and the limit is %d: "+
			"merge the entries that share a list, or shorten the list", w.path, values, valuesMax)
	}
	return w.Err()
}
