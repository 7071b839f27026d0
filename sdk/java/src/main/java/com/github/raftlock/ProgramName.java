package com.github.raftlock;

/** The name under which others see this program's locks. */
final class ProgramName {
  private static final int MAX_SENT = 1024; // the agent keeps only 64 bytes

  private ProgramName() {}

  /** Returns the given name, or for null OTEL_SERVICE_NAME, else the main class or jar. */
  static String of(String given) {
    String service = System.getenv().getOrDefault("OTEL_SERVICE_NAME", "");
    String name = given != null ? given : service.isEmpty() ? launched() : service;
    return name.substring(0, Math.min(name.length(), MAX_SENT));
  }

  // The command is the class or jar and its arguments, joined by spaces. A jar's path can have
  // spaces too, but with -jar it is also the class path.
  private static String launched() {
    String command = System.getProperty("sun.java.command", "java") + " ";
    String classPath = System.getProperty("java.class.path", "");
    boolean isJar = classPath.endsWith(".jar") && command.startsWith(classPath + " ");
    String main = isJar ? classPath : command.substring(0, command.indexOf(' '));
    String path = System.getProperty("jdk.launcher.sourcefile", main); // as in "java Job.java"
    return path.substring(path.lastIndexOf('/') + 1); // also drops the module of a main class
  }
}
