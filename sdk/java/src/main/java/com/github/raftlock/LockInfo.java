package com.github.raftlock;

import java.util.List;
import java.util.Map;

/**
 * A lock that is taken, as {@link Client#get} saw it. It can have changed since.
 *
 * @param name the lock's name
 * @param holders one, or up to 1,000 for a shared lock or one with permits
 * @param metadata that of the first holder
 * @param waiters how many wait for it
 * @param shared whether it is held as a shared lock
 * @param revoked whether an administrator is taking it away
 * @param kept whether its holder is gone, and only the minimum time keeps it taken
 */
public record LockInfo(
    String name,
    List<Holder> holders,
    Map<String, String> metadata,
    int waiters,
    boolean shared,
    boolean revoked,
    boolean kept) {
  /**
   * One who holds a lock.
   *
   * @param owner who it is, such as a user and a host
   * @param agent its agent, or empty if it has no session
   * @param token its fencing token
   * @param command the first 64 bytes of "command" in its metadata, or else of its {@linkplain
   *     Client#withProgramName program's name}. It can be empty
   */
  public record Holder(String owner, String agent, long token, String command) {}

  /** Returns the first holder's owner. */
  public String owner() {
    return holders.get(0).owner();
  }

  /** Returns the first holder's fencing token. */
  public long token() {
    return holders.get(0).token();
  }
}
