package lines

import (
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

func TestUnlockSaysThatAHoldIsLost(t *testing.T) {
	for fields, want := range map[string]*api.Release{
		`"lost":true`:                         {Lost: true, Cause: api.HoldEnd_HOLD_END_NOT_RENEWED},
		`"lost":true,"cause":"maximum_time"`:  {Lost: true, Cause: api.HoldEnd_HOLD_END_MAXIMUM_TIME},
		`"lost":true,"cause":"a later one"`:   {Lost: true},
		`"lost":false,"cause":"maximum_time"`: {},
	} {
		onRig(t, func(r *rig) {
			r.opened()
			r.says(lockLine(2))
			r.asked()
			r.responds(updated(held(2, 7)))
			r.says(`{"op":"unlock","id":2,"token":7,` + fields + `}`)
			want.Hold, want.Token = 2, 7
			r.asks(want)
		})
	}
}

func TestOnlyAnUnlockBeforeTheDeadlineIsListedAsReleased(t *testing.T) {
	for after, want := range map[time.Duration]api.HoldEnd{
		time.Second:             api.HoldEnd_HOLD_END_RELEASED,
		4500 * time.Millisecond: api.HoldEnd_HOLD_END_UNSPECIFIED,
	} {
		onRig(t, func(r *rig) {
			r.says(resume(`{"id":2,"name":"x","token":7},{"id":3,"name":"y","token":8}`))
			r.asked()
			time.Sleep(after)
			r.says(`{"op":"unlock","id":2,"token":7}`)
			r.responds(attached(start + 10*time.Second))
			if named := r.asked()[0].GetReconcile().GetNamed(); named[0].Ended != want || named[1].Ended != 0 {
				t.Errorf("after %v, the list is %v", after, named)
			}
		})
	}
}
