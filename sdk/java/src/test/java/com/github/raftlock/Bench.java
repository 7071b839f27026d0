package com.github.raftlock;

import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Executors;

/** The Java program of tests/bench/speed. Its clients.go says what it does. */
final class Bench {
  static final List<Lock> held = new ArrayList<>();

  static Void lock(Client client, int times) throws InterruptedException {
    for (int i = 0; i < times; i++) {
      client.lock("java").close();
    }
    return null;
  }

  static void lead(Client client) {
    Thread caller = Thread.currentThread();
    for (int i = 0; i < 20; i++) {
      try {
        client.lead("election", term -> caller.interrupt());
      } catch (InterruptedException expected) {
        // This ends the election.
      }
    }
  }

  /** Takes the number of locks to hold. */
  public static void main(String[] args) throws Exception {
    Client client = new Client();
    Client other = new Client();
    for (int i = 0; i < Integer.parseInt(args[0]); i++) {
      held.add(client.lock("held/" + i));
    }
    var pool = Executors.newSingleThreadExecutor();
    for (Scanner lines = new Scanner(System.in); lines.hasNextLine(); System.out.println()) {
      switch (lines.nextLine()) {
        case "lock" -> lock(client, 20);
        case "wait" -> {
          var second = pool.submit(() -> lock(other, 10));
          lock(client, 10);
          second.get();
        }
        default -> lead(client);
      }
    }
    System.exit(0);
  }
}
