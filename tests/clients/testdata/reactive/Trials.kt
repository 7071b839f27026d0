// Tries the recipes of docs/reactive.md. Both get the same trials: Reactor's is called through a coroutine.
import com.github.raftlock.*
import com.github.raftlock.spring.RaftLockRegistry
import com.google.common.collect.ContiguousSet
import com.google.common.collect.ImmutableList
import com.google.common.collect.ImmutableMap
import com.google.common.collect.ImmutableSet
import com.google.common.collect.Lists
import com.google.common.util.concurrent.MoreExecutors
import io.reactivex.rxjava3.core.Completable
import io.reactivex.rxjava3.core.Maybe
import io.reactivex.rxjava3.core.Observable
import io.reactivex.rxjava3.core.Single
import io.reactivex.rxjava3.subjects.PublishSubject
import io.smallrye.mutiny.Uni
import java.io.IOException
import java.time.Duration
import java.util.concurrent.*
import java.util.concurrent.atomic.*
import java.util.concurrent.locks.LockSupport
import java.util.logging.*
import kotlin.concurrent.withLock
import kotlinx.coroutines.*
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.future.await
import org.springframework.integration.util.CheckedCallable
import reactor.core.publisher.*
import reactor.core.scheduler.Schedulers

val agent = TestAgent()
val client: Client = agent.client(Duration.ofMinutes(1))
val rival: Client = agent.client(Duration.ofMinutes(1))
val logger: Logger = Logger.getLogger("com.github.raftlock")
val warnings = CopyOnWriteArrayList<String>()

/** Runs blocking work under a lock, in the pool that the recipe's users have for that. */
typealias Recipe = suspend (name: String, work: (Lock) -> Any?) -> Any?

val inKotlin: Recipe = { name, work -> client.withLock(name) { withContext(Dispatchers.IO) { work(it) } } }

val inReactor: Recipe = { name, work ->
  Locks.withLock(client, name) { Mono.fromCallable<Any> { work(it) }.subscribeOn(Schedulers.boundedElastic()) }.toFuture().await()
}

fun expect(what: String, got: Any?, want: Any?) = check(got == want) { "$what: got $got, want $want" }

fun waiters(name: String): Int = rival.get(name).map { it.waiters() }.orElse(0)

fun isFree(name: String) = rival.get(name).isEmpty

suspend fun until(what: String, condition: () -> Boolean) {
  withTimeoutOrNull(60_000) { while (!condition()) delay(2) } ?: error("waited in vain until $what")
}

/** The lock must stay taken until the gate opens, and be free afterwards. */
suspend fun expectHeldUntil(gate: CompletableFuture<Unit>, name: String) {
  delay(300)
  expect("$name is free while its work runs", isFree(name), false)
  gate.complete(Unit)
  until("$name is free") { isFree(name) }
}

// Dispatchers.IO has 64 threads, and boundedElastic 20. Each holder also needs a thread for a second lock.
suspend fun manyCallersTakeTurns(locked: Recipe) = coroutineScope {
  val callers = Integer.getInteger("callers", 300)
  var count = 0
  val gate = rival.lock("turns")
  val calls = List(callers) {
    async {
      locked("turns") {
        val read = count
        runBlocking { locked("inner") { Thread.sleep(1) } }
        count = read + 1
        read
      }
    }
  }
  until("all callers wait") { waiters("turns") == callers }
  gate.close()
  expect("different results", calls.awaitAll().toSet().size, callers)
  expect("the count", count, callers)
}

suspend fun cancelledWaitIsUndone(locked: Recipe) = coroutineScope {
  val ran = AtomicBoolean()
  rival.lock("cancelled").use {
    val call = launch { val _ = locked("cancelled") { ran.set(true) } }
    until("the caller waits") { waiters("cancelled") == 1 }
    call.cancelAndJoin()
    until("the wait is undone") { waiters("cancelled") == 0 }
  }
  expect("the lock is free", isFree("cancelled"), true)
  expect("the work ran", ran.get(), false)
}

// The pause before the cancellation follows the moment of the grant: it grows after a round without work, and shrinks after one with it.
suspend fun cancellationMeetsTheGrant(locked: Recipe) = coroutineScope {
  val rounds = Integer.getInteger("rounds", 400)
  val worked = AtomicInteger()
  var pauseNanos = 1_000_000.0
  repeat(rounds) { round ->
    val gate = rival.lock("race")
    val before = worked.get()
    val call = launch(Dispatchers.Default) { val _ = locked("race") { worked.incrementAndGet() } }
    until("the caller waits") { waiters("race") == 1 }
    val closing = CompletableFuture.runAsync(gate::close)
    LockSupport.parkNanos(pauseNanos.toLong())
    call.cancelAndJoin()
    closing.await()
    until("the lock is free in round $round") { isFree("race") }
    pauseNanos *= if (worked.get() == before) 1.2 else 1 / 1.2
  }
  println("the work began in $worked of $rounds rounds")
  check(worked.get() in rounds / 10..rounds * 9 / 10) { "the cancellations did not meet the grants" }
}

suspend fun failedWorkReleases(locked: Recipe) {
  val failure = runCatching { locked("fails") { throw IOException("declined") } }.exceptionOrNull()
  expect("the failure", failure.toString(), "java.io.IOException: declined")
  expect("the lock is free", isFree("fails"), true)
  expect("the result of work without one", locked("fails") { null }, null)
}

suspend fun cancelledWorkKeepsItsLock(locked: Recipe) = coroutineScope {
  val (began, gate) = List(2) { CompletableFuture<Unit>() }
  val call = launch { val _ = locked("working") { began.complete(Unit); gate.join() } }
  began.await()
  call.cancel()
  expectHeldUntil(gate, "working")
}

suspend fun lossIsReportedAfterTheWork(locked: Recipe) {
  var token: Result<Long>? = null
  val lost = runCatching { locked("lost") { agent.lose(it); token = runCatching { it.token() } } }
  expect("the reason of token()", (token?.exceptionOrNull() as? RaftLockException)?.reason(), "LOST")
  expect("the reason of the call", (lost.exceptionOrNull() as? RaftLockException)?.reason(), "LOST")
  val own = runCatching { locked("lost") { agent.lose(it); throw IOException("declined") } }
  expect("the failure", own.exceptionOrNull().toString(), "java.io.IOException: declined")
  until("both losses are logged") { warnings.count { ": lost: " in it } == 2 }
}

suspend fun kotlinTimeoutWaitsForChildrenAndWrites() = coroutineScope {
  val works = mapOf<String, suspend CoroutineScope.(CompletableFuture<Unit>) -> Unit>(
    "child" to { gate -> launch(Dispatchers.IO) { gate.join() } },
    "write" to { gate -> withContext(NonCancellable) { gate.await() } },
  )
  for ((name, work) in works) {
    val gate = CompletableFuture<Unit>()
    val call = async { withTimeoutOrNull(2000) { client.withLock(name) { work(gate) } } }
    delay(2000)
    expectHeldUntil(gate, name)
    expect("the result after the timeout", call.await(), null)
  }
}

suspend fun reactorTimeoutLeavesTheWorkAlone() {
  val gate = CompletableFuture<Unit>()
  val call = Locks.withLock(client, "timeout") { Mono.fromFuture(gate) }.timeout(Duration.ofSeconds(2))
  expect("the failure", runCatching { call.toFuture().await() }.exceptionOrNull()?.javaClass, TimeoutException::class.java)
  expectHeldUntil(gate, "timeout")
  expect("the work was cancelled", gate.isCancelled, false)
}

fun reactorPassesItsContextAndLocksForEachSubscriber() {
  val call = Locks.withLock(client, "context") { lock -> Mono.deferContextual { Mono.just(it.get<String>("user") to lock.token()) } }
  val (first, second) = List(2) { call.contextWrite { it.put("user", "ann") }.block()!! }
  expect("the user", first.first, "ann")
  expect("the second token is higher", second.second > first.second, true)
}

@Suppress("UNCHECKED_CAST") // Spring Integration 7 declares the result nullable
fun <T> executeLocked(work: () -> T): T = RaftLockRegistry(client, "").executeLocked("late", CheckedCallable<T, Exception>(work)) as T

fun isRefused(call: () -> Any?) = runCatching(call).exceptionOrNull()?.let { it as? IllegalStateException ?: throw it } != null

suspend fun executeLockedAwaitsOrRefusesLateWork() = coroutineScope {
  val ran = AtomicBoolean()
  val step = { ran.getAndSet(true) }
  val lazyJob = async(start = CoroutineStart.LAZY) { step() }
  val lazy = listOf(Mono.fromCallable(step), flow { emit(step()) }, sequence { yield(step()) }, iterator { yield(step()) }, lazyJob) +
    listOf(Observable.fromCallable(step), Single.fromCallable(step), Maybe.fromCallable(step), Completable.fromCallable(step)) +
    listOf(Uni.createFrom().item(1).map { step() })
  for (result in lazy) expect("$result is refused", isRefused { executeLocked { result } }, true)
  expect("a job that needs this thread is refused", isRefused { executeLocked { launch { val _ = step() } } }, true)
  lazyJob.cancel()
  yield()
  expect("refused work ran", ran.get(), false)

  val harmless = listOf(Mono.just(1), Observable.just(1), Single.just(1), Maybe.just(1), Completable.complete(), Uni.createFrom().item(1)) +
    listOf(PublishSubject.create<Int>(), MutableStateFlow(1), CompletableDeferred(1), Unit)
  for (result in harmless) expect("the result", executeLocked { result }, result)
  val job = executeLocked { async(Dispatchers.IO) { delay(300); isFree("late") } }
  expect("the job has ended", job.isCompleted, true)
  expect("the lock was free under the job", job.await(), false)
}

fun executeLockedReadsOnlyCollectionsThatHoldTheirElements() {
  val groups = listOf<(Any) -> Any>(
    { buildList { add(it) } }, { buildSet { add(it) } }, { buildMap { put(1, it) } }, { ArrayDeque(listOf(it)) },
    { ImmutableList.of(it) }, { ImmutableSet.of(it, 1) }, { ImmutableMap.of(1, it) },
  )
  for (group in groups) {
    val write = CompletableFuture<Unit>()
    val result = executeLocked { group(write.completeOnTimeout(Unit, 50, TimeUnit.MILLISECONDS)) }
    expect("the future in a ${result.javaClass} has ended", write.isDone, true)
  }
  val starts = AtomicInteger()
  val _ = executeLocked { listOf(Lists.transform(listOf(1)) { starts.incrementAndGet() }, ContiguousSet.closed(0L, 1L shl 40)) }
  expect("reads of a view", starts.get(), 0)
  MoreExecutors.listeningDecorator(Executors.newScheduledThreadPool(1)).use { timer ->
    expect("a delayed task is refused", isRefused { executeLocked { timer.schedule(Runnable {}, 1, TimeUnit.HOURS) } }, true)
  }
}

suspend fun mutexRefusesOtherCoroutines() {
  val mutex = client.mutex("mutex")
  suspend fun hold() { mutex.lock(); try { delay(20) } finally { mutex.unlock() } }
  suspend fun holdToo() { check(mutex.tryLock()); try { delay(20) } finally { mutex.unlock() } }
  suspend fun admitted(start: CoroutineStart = CoroutineStart.DEFAULT, work: suspend (Int) -> Unit) = coroutineScope {
    List(5) { async(start = start) { runCatching { work(it) } } }.awaitAll().count { it.isSuccess }
  }
  expect("coroutines in one function", admitted { hold() }, 1)
  expect("coroutines that begin at once", admitted(CoroutineStart.UNDISPATCHED) { hold() }, 1)
  expect("coroutines in two functions", admitted { if (it == 0) hold() else holdToo() }, 1)
  expect("coroutines that were suspended before they lock", admitted { if (it > 0) yield(); hold() }, 1)
  expect("coroutines at two places of one function", admitted { if (it == 0) mutex.lock() else mutex.lock(); delay(20); mutex.unlock() }, 1)
  expect("coroutines that do not suspend", admitted { mutex.withLock { mutex.token() } }, 5)
  val nested = { mutex.withLock { mutex.withLock { mutex.token() } } }
  val late = client.mutex("late")
  expect("locks inside executeLocked", admitted { executeLocked { executeLocked { late.withLock { late.withLock {} } } } }, 5)
  expect("a coroutine inside executeLocked is refused", isRefused { executeLocked { runBlocking { late.withLock {} } } }, true)
  expect("nested locks, which look like two coroutines, are refused", isRefused(nested), true)
  expect("nested locks outside a coroutine are refused", CompletableFuture.supplyAsync { isRefused(nested) }.await(), false)
  val beside = CompletableFuture.supplyAsync { mutex.withLock { CoroutineScope(Dispatchers.Unconfined).async { isRefused(mutex::lock) } } }
  expect("a coroutine that can outlast the holder is refused", beside.await().await(), true)
  val later = CompletableFuture.supplyAsync {
    val resume = CompletableDeferred<Unit>()
    CoroutineScope(Dispatchers.Unconfined).launch { mutex.lock(); resume.await(); mutex.unlock() }
    isRefused(mutex::lock).also { resume.complete(Unit) }
  }
  expect("a plain task on the thread of a suspended holder is refused", later.await(), true)
  expect("the lock is free", isFree("mutex"), true)
}

fun main() {
  logger.addHandler(object : StreamHandler() {
    override fun publish(record: LogRecord) { warnings.add(record.message) }
  })
  Hooks.onErrorDropped { warnings.add("Reactor dropped $it") }
  val outcome = runCatching {
    runBlocking {
      for ((name, recipe) in mapOf("Kotlin" to inKotlin, "Reactor" to inReactor)) {
        println("trying the recipe for $name")
        warnings.clear()
        manyCallersTakeTurns(recipe)
        cancelledWaitIsUndone(recipe)
        cancellationMeetsTheGrant(recipe)
        failedWorkReleases(recipe)
        cancelledWorkKeepsItsLock(recipe)
        expect("the warnings", warnings.toList(), listOf<String>())
        lossIsReportedAfterTheWork(recipe)
      }
      kotlinTimeoutWaitsForChildrenAndWrites()
      reactorTimeoutLeavesTheWorkAlone()
      reactorPassesItsContextAndLocksForEachSubscriber()
      executeLockedAwaitsOrRefusesLateWork()
      executeLockedReadsOnlyCollectionsThatHoldTheirElements()
      mutexRefusesOtherCoroutines()
    }
  }
  agent.close()
  outcome.getOrThrow()
  println("all trials passed")
}
