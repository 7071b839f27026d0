package link

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// ErrTooLarge is wrapped by Send's error if a frame exceeds MessageBytesMax, or TenantBytesMax from
// a tenant. No frame of that call was sent.
var ErrTooLarge = errors.New("frame too large")

// split divides frames into batches that respect the limits, and keeps their order.
func split[F proto.Message](frames []F) ([][]F, error) { return splitAt(frames, MessageBytesMax) }

func splitAt[F proto.Message](frames []F, bytesMax int) ([][]F, error) {
	var batches [][]F
	start, bytes := 0, 0
	for i, f := range frames {
		// UpBatch and DownBatch both have their frames in field 2.
		size := protowire.SizeTag(2) + protowire.SizeBytes(proto.Size(f))
		if size > bytesMax {
			return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, size, bytesMax)
		}
		if i-start == framesMax || bytes+size > bytesMax {
			batches = append(batches, frames[start:i])
			start, bytes = i, 0
		}
		bytes += size
	}
	if start < len(frames) {
		batches = append(batches, frames[start:])
	}
	return batches, nil
}

// checkBatch checks a received batch before it is passed on. greeting is true if the batch has a
// Hello or Welcome, which only a link's first message may have.
func checkBatch[F any](frames []F, greeting bool, check func(F) error) error {
	if greeting {
		return fmt.Errorf("%w: only the first message of a link may have a hello or a welcome", ErrInvalid)
	}
	if len(frames) > framesMax {
		return fmt.Errorf("%w: a batch may have at most %d frames, got %d", ErrInvalid, framesMax, len(frames))
	}
	for _, f := range frames {
		if err := check(f); err != nil {
			return err
		}
	}
	return nil
}
