// Package docker holds the image of the agent and a Compose file, and the tests
// that need no Docker: the image's root file system is made as the Dockerfile
// says, and run in a chroot as the image's user.
//
// A real image builder may read the Dockerfile differently. An instruction that the tests do not
// know fails them. Package tests/docker uses a real Docker.
package docker
