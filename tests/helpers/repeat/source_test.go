package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnlyNewAndChangedTestsAreRepeated(t *testing.T) {
	before := "package p\nfunc TestSame(t *T) { a() }\nfunc TestChanged(t *T) { a() }\nfunc TestGone(t *T) {}\n"
	now := "package p\nfunc TestMain(m *M) {}\nfunc helper() {}\nfunc TestChanged(t *T) { b() }\nfunc TestSame(t *T) { a() }\nfunc TestNew(t *T) {}\n"
	if got, err := differing(before, now); err != nil || !slices.Equal(got, []string{"TestChanged", "TestNew"}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestVirtualTimeIsFoundThroughHelpers(t *testing.T) {
	dir := t.TempDir()
	source := `package p
func TestDirect(t *T) { synctest.Test(t, nil) }
func TestHelped(t *T) { story(t) }
func TestSimulated(t *T) { sim.Run(t) }
func TestReal(t *T) { wait(t) }
func story(t *T) { rig{}.bubble(t) }
func (rig) bubble(t *T) { synctest.Test(t, nil) }
func wait(t *T) { wait(t) }
`
	if err := os.WriteFile(filepath.Join(dir, "p_test.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	virtual, others, err := byClock(dir, []string{"TestDirect", "TestHelped", "TestReal", "TestSimulated"})
	if err != nil || !slices.Equal(virtual, []string{"TestDirect", "TestHelped", "TestSimulated"}) || !slices.Equal(others, []string{"TestReal"}) {
		t.Errorf("virtual %v, others %v, %v", virtual, others, err)
	}
}
