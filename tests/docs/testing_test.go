package docs

import "testing"

const testingPage = "docs/testing.md"

// Each of these files runs with the tests of its client.
func TestTestingPageShowsTheCommittedTests(t *testing.T) {
	files := map[string]string{
		"go":     "sdk/go/raftlocktest/report_test.go",
		"python": "sdk/python/tests/test_testing_report.py",
		"js":     "sdk/node/test/example.test.mjs",
		"java":   "sdk/java/src/test/java/com/github/raftlock/TestAgentTest.java",
	}
	for _, b := range blocks(testingPage, read(t, testingPage)) {
		if file, found := files[b.language]; found && b.text != read(t, file) {
			t.Errorf("%s differs from %s", b, file)
		}
		delete(files, b.language)
	}
	if len(files) > 0 {
		t.Errorf("%s does not show %v", testingPage, files)
	}
}
