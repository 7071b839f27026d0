// Package docs checks the documentation. Its tests run what the documentation tells
// people to type, or check it where it cannot be run. They also compare what the
// documentation says about flags, errors, metrics and fields with the code.
//
// A page is a file of docs/, or one of the READMEs that
// blocks_test.go lists. The language of a fenced block decides what happens with it:
//
//	sh         run with bash, as a user who has started "make run" would
//	console    lines after "$ " are run, and must print the other lines. Numbers
//	           may differ, and "..." stands for any text
//	go         compiled. A whole program is run too. A part of a program is put
//	           into a function with ctx, where a line of dots returns the error
//	python     run
//	js, java   another test must run them
//	json       parsed
//	yaml, ini  not run
//	text       not run, and must not contain anything that looks like a command
//
// A comment on the line before a block changes that:
//
//	<!-- run by: TestName -->      another test runs the block. It must exist
//	<!-- checked by: TestName -->  no test runs the block as it is, because it needs
//	                               sudo, a host of its own, or minutes. The verbs,
//	                               folders and make targets in it must exist. TestName
//	                               must exist too, and tests what the block is about
//	<!-- in the background -->     a "raftlock run" that goes on until its page ends
//	<!-- exits with 75 -->         the exit status that the block must have
//
// The blocks of a page run in their order, in the module's directory. Each page has an
// agent and a home directory of its own. What one block exports, the later blocks of the
// page can use.
//
// The pages for failures show output that no reader can produce at will. trouble_test.go compares
// each line of it with what real agents and clients print, whatever the block's marks say.
//
// A guide for operators shows only what they type. Its test supplies the cluster, does what the
// prose says, and puts real paths, addresses and hashes into the blocks: see procedure_test.go.
package docs
