package clients

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestReactive compiles the recipes for Kotlin and Reactor as they are printed, and runs testdata/reactive/Trials.kt.
func TestReactive(t *testing.T) {
	needs.Only(t, "clients")
	p := newProject(t, t.TempDir())
	must(t, os.CopyFS(p.dir, os.DirFS("testdata/reactive")))
	p.write("WithLock.kt", readSection(t, "docs/reactive.md", "Kotlin").code("kotlin"))
	p.write("Locks.java", readSection(t, "docs/reactive.md", "Reactor").code("java"))
	p.write(".mvn/jvm.config", "-XX:TieredStopAtLevel=1")
	p.run(maven("dependency:copy-dependencies")...)

	// Kotlin's compiler does not expand a star in its class path.
	jars, err := filepath.Glob(filepath.Join(p.dir, "target/dependency/*.jar"))
	must(t, err)
	classPath := "classes:" + filepath.Join(root, "sdk/java/target/classes")
	for _, jar := range jars {
		classPath += ":" + jar
	}
	p.run("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classPath, "-d", "classes", "Locks.java")
	p.run("java", noPerfData, "-XX:TieredStopAtLevel=1", "-cp", classPath, "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler",
		"-no-stdlib", "-no-reflect", "-Werror", "-jvm-target", "25", "-cp", classPath, "-d", "classes", "WithLock.kt", "Trials.kt")
	p.expect(`all trials passed\n$`, "java", noPerfData, "-Dreactor.schedulers.defaultBoundedElasticSize=20", "-cp", classPath, "TrialsKt")
}
