package daemon

import (
	"strconv"
	"testing"
)

func TestFirstLineNeedNotBeginWithABrace(t *testing.T) {
	o := alone(t)
	defer start(t, o)()
	for i, before := range []string{"\uFEFF", " ", "\t", "\n", "\r\n"} {
		dialLines(t, o.Socket).ask(before+helloLine(strconv.Itoa(i)), "welcome")
	}
	dialLines(t, o.Socket).ask("\xff\xfe{\x00}\x00", `"bye","reason":"INVALID","message":"the line is not valid UTF-8"`)
}
