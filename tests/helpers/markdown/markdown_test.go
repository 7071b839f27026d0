package markdown

import (
	"reflect"
	"testing"
)

func TestBlocks(t *testing.T) {
	got := Blocks("words\n<!-- exits with 75 -->\n<!-- run by: TestIt -->\n```sh\nfalse\n\n  true\n```\n" +
		"<!-- run by: TestLost -->\n\n  ```\n  <!-- code -->\n  ```\n```go\nnever closed\n")
	want := []Block{
		{Line: 4, Language: "sh", Marks: []string{"exits with 75", "run by: TestIt"}, Text: "false\n\n  true\n"},
		{Line: 11, Text: "<!-- code -->\n"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	if got[0].RunBy() != "TestIt" || got[1].RunBy() != "" {
		t.Errorf("the blocks are run by %q and %q", got[0].RunBy(), got[1].RunBy())
	}
}
