package clients

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Each program sends the span of an acquire, for the lock in its argument, and prints the id of its trace.
const (
	exportingPython = `import sys
from opentelemetry import trace
span = trace.get_tracer("test").start_span("raftlock.acquire", attributes={"raftlock.lock": sys.argv[1]})
span.end()
print(f"{span.get_span_context().trace_id:032x}")
`
	exportingNode = `import { TracerProvider, BatchSpanProcessor } from '@opentelemetry/sdk-trace';
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http';
const provider = new TracerProvider({ spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter() })] });
const span = provider.getTracer('test').startSpan('raftlock.acquire', { attributes: { 'raftlock.lock': process.argv[2] } });
span.end();
console.log(span.spanContext().traceId);
await provider.shutdown();
`
)

// This downloads OpenTelemetry's exporters. By default, Python's sends gRPC, and that of Node.js JSON.
func TestViewerTakesTheUsualExporters(t *testing.T) {
	needs.Only(t, "clients")
	needs.Programs(t, "node", "npm")
	python, _ := devagent.Python(t, root)
	p := newProject(t, t.TempDir())
	p.write("app.py", exportingPython)
	p.write("app.mjs", exportingNode)
	p.write("package.json", "{}")
	p.run("npm", "install", "--no-audit", "@opentelemetry/sdk-trace@3.2.0", "@opentelemetry/exporter-trace-otlp-http@0.303.0")
	p.run(python, "-m", "venv", "--without-pip", "venv")
	p.run(python, "-m", "pip", "--python", "venv/bin/python", "install", "--no-compile", "opentelemetry-distro==0.67b2", "opentelemetry-exporter-otlp==1.46.2")

	viewer := startProgram(t, exec.Command(filepath.Join(bin, "raftlock"), "trace", "--listen", "127.0.0.1:0", "--slower", "1ns"))
	viewer.prints(`ENDPOINT=\S+\n`)
	endpoint := regexp.MustCompile(`OTEL_EXPORTER_OTLP_ENDPOINT=\S+`).FindString(viewer.Log())
	const instrumented = "venv/bin/opentelemetry-instrument venv/bin/python app.py"
	for lock, command := range map[string]string{
		"python":      instrumented,
		"python-gzip": "OTEL_EXPORTER_OTLP_COMPRESSION=gzip " + instrumented,
		"python-http": "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf " + instrumented,
		"node":        "node app.mjs",
		"node-gzip":   "OTEL_EXPORTER_OTLP_COMPRESSION=gzip node app.mjs",
	} {
		trace := strings.TrimSpace(p.run(strings.Fields("env " + endpoint + " " + command + " " + lock)...))
		if !regexp.MustCompile(`^[0-9a-f]{32}$`).MatchString(trace) {
			t.Fatalf("%s printed %q", lock, trace)
		}
		defer viewer.prints(`"`+lock+`": ended`, "^trace "+trace+"$")
	}
}
