package traceviewer

import "time"

// These limits together keep the process within the 256 MiB that the manual promises.
const (
	// heapMax makes the garbage collector work harder, before it would let the heap double.
	heapMax = 160 << 20
	// storeMax is the size of each of the three stores, in bytes.
	storeMax = 16 << 20
	// requestsMax requests are read at once, of requestMax bytes each, unpacked. The others wait for their turn.
	requestsMax, requestMax = 2, 16 << 20
	// itemsMax limits the messages and list entries in a request, because two bytes of it can be 300 when it is
	// decoded. A full batch of an SDK, 512 spans with 128 attributes each, has two thirds as many.
	itemsMax = 200_000
	// A span is kept with attributesMax attributes, and textMax bytes of each text.
	attributesMax, textMax = 32, 1024
	// reportsMax acquires are on the page, with stepsMax steps each.
	reportsMax, stepsMax = 50, 500
	// An HTTP/2 connection buffers streamBuffer bytes for each of streamsMax requests that wait.
	streamsMax, streamBuffer = 4, 64 << 10
)

const (
	// exportTimeout is how long a request may wait for its turn, and then take to arrive. Exporters give up after as long.
	exportTimeout = 10 * time.Second
	// spansTimeout is how long to wait for the spans of other processes. They send theirs every
	// five seconds, unless OTEL_BSP_SCHEDULE_DELAY is set.
	spansTimeout = 6 * time.Second
)
