package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// JVMs that start together can lock each other's statistics file, and warn of that on standard output.
const noPerfData = "-XX:-UsePerfData"

func needsMaven(t *testing.T) {
	needs.Long(t)
	devagent.NeedsDriver(t, root, "java")
}

// maven returns a command that uses the Makefile's repository, in which our jar is installed.
func maven(goal string) []string {
	return []string{"mvn", "--batch-mode", "-Dmaven.repo.local=" + filepath.Join(root, ".bin", "maven"), goal}
}

func TestJava(t *testing.T) {
	needsMaven(t)
	p := newProject(t, filepath.Join(root, "sdk", "java"))
	p.expect(`Tests run: [1-9]`, maven("surefire:test")...)
}

// This needs no Maven and downloads nothing. It also shows that
// the client compiles and runs without its optional dependencies.
func TestJavaFromSource(t *testing.T) {
	needs.Only(t, "clients")
	if exec.Command(filepath.Join(root, "tools", "host.sh"), "java").Run() != nil {
		needs.LeaveOut(t, "a JDK for Java 25")
	}
	p := newProject(t, t.TempDir())
	p.write("Nightly.java", javaJob(t))
	p.write("Stock.java", readSection(t, "docs/adapters.md", "A reentrant lock in Java").code("java"))
	p.write("Forgets.java", `void main() throws Exception { new com.github.raftlock.Client(null, Duration.ofHours(1)).lock("forgotten"); }`)
	p.run("javac", "-J-XX:TieredStopAtLevel=1", "-d", ".", "-sourcepath", filepath.Join(root, "sdk/java/src/main/java"), "Nightly.java", "Stock.java", "Forgets.java")
	p.expect(job, "java", noPerfData, "-cp", ".", "Nightly")
	p.expect(`^$`, "java", noPerfData, "-cp", ".", "Nightly")
	p.expect(`^counting with token \d+\n$`, "java", noPerfData, "-cp", ".", "Stock")
	p.run("java", noPerfData, "-cp", ".", "Forgets")
	p.expectFree("forgotten")
}

func TestJavaPackage(t *testing.T) {
	needs.Only(t, "clients")
	needsMaven(t)
	p := newProject(t, t.TempDir())
	ours, err := os.ReadFile(filepath.Join(root, "sdk", "java", "pom.xml"))
	must(t, err)
	install := readSection(t, guide("java"), "Install")
	// With the same plugins, nothing more is downloaded.
	settings := regexp.MustCompile(`(?s)<properties>.*</properties>|<build>.*</build>`).FindAllString(string(ours), -1)
	p.write("pom.xml", fmt.Sprintf(`<project><modelVersion>4.0.0</modelVersion><groupId>example</groupId><artifactId>report</artifactId>
		<version>1</version><dependencies>%s</dependencies>%s</project>`, install.code("xml"), strings.Join(settings, "")))
	p.write("src/main/java/Report.java", readSection(t, guide("java"), "Take a lock").code("java"))
	p.write(".mvn/jvm.config", "-XX:TieredStopAtLevel=1")
	p.run(append(maven("compile"), "--offline")...)
	version := install.find(`<version>(.*)</version>`)
	jar := filepath.Join(root, ".bin/maven/com/github/raftlock/raftlock", version, "raftlock-"+version+".jar")
	p.expect(report, "java", noPerfData, "-cp", "target/classes:"+jar, "Report")
	p.expect(`Client\.java`, "jar", "tf", strings.TrimSuffix(jar, ".jar")+"-sources.jar")
	p.expect(`Client\.html`, "jar", "tf", strings.TrimSuffix(jar, ".jar")+"-javadoc.jar")
}
