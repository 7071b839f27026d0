package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// Do carries out a command, which is one JSON object, and returns when it has taken effect. A command
// that is not valid changes nothing.
func (in Injector) Do(ctx context.Context, line []byte) error {
	var c struct {
		Do   string  `json:"do"`
		Lock *string `json:"lock"`
	}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil || !json.Valid(line) {
		return fmt.Errorf(`%.100q is not a command: send one object on each line, such as {"do":"reset"} or {"do":"lose","lock":"NAME"}`, line)
	}
	do := map[string]func(context.Context) error{
		"disconnect": in.disconnect, "reconnect": in.reconnect, "expire": in.expire, "reset": in.reset,
		"lose": func(ctx context.Context) error { return in.lose(ctx, *c.Lock) },
	}[c.Do]
	switch {
	case do == nil:
		return fmt.Errorf(`"do" is %.100q: give disconnect, reconnect, expire, reset or lose`, c.Do)
	case c.Do == "lose" && c.Lock == nil:
		return errors.New(`lose needs the name of a lock in "lock"`)
	case c.Do != "lose" && c.Lock != nil:
		return fmt.Errorf(`%s concerns all locks: leave out "lock"`, c.Do)
	}
	return do(ctx)
}
