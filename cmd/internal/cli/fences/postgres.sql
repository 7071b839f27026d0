-- RaftLock's fence for PostgreSQL 13 or later. The manual is docs/fencing.md.
--
--   CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON reports
--     FOR EACH ROW EXECUTE FUNCTION raftlock_required('report');
--   CREATE TRIGGER fenced_truncate BEFORE TRUNCATE ON reports
--     EXECUTE FUNCTION raftlock_required('report');
--
--   BEGIN;
--   SELECT raftlock_fence('report', 42);  -- the resource, and the lock's token
--   ...
--   COMMIT;
--
-- SQLSTATE RL001 is a stale token, RL002 an invalid argument, RL003 a write without its fence,
-- and 25P01 a call outside a transaction.
--
-- The fence writes, so it fails in a read-only transaction and on a standby. It takes up to two advisory
-- locks for each resource. Their keys are 64-bit hashes, and a collision only causes a needless wait.
--
-- Until the first transaction of a holder has ended, its other transactions wait. To keep that short,
-- begin with one that only calls the fence. If the transactions of a stalled holder wait for each other,
-- each gets the idle time in turn, unless you set a lock_timeout.
--
-- A trigger with a column converts the whole row with to_jsonb. That is slow for very large values, and
-- fails for a json value that contains the character U+0000.
--
-- For bulk loads, a trigger without FOR EACH ROW is faster. Use that only on a table that is not partitioned
-- and has no parent: it misses writes that name another table. It also needs the fence in an earlier
-- statement, even if no row changes.
--
-- This file is one statement, and can be run again. It avoids what drivers and string literals would
-- replace, such as question marks, percent signs and backslashes.
DO $install$
DECLARE
  callers_path text := current_setting('search_path');
  callers_lock_timeout text := current_setting('lock_timeout');
  fence_schema regnamespace;
  moved text;
  installed_here text[];
BEGIN
  PERFORM pg_advisory_xact_lock(hashtextextended('install raftlock_fence', 0));
  IF to_regclass('raftlock_tokens') IS NULL THEN
    -- A fence without its table has had tokens, and a new table would accept every former holder.
    -- A function keeps the search_path of its installation when it is moved, or its schema is renamed.
    installed_here := ARRAY(SELECT concat('search_path=', quote_ident(name), ', pg_temp')
      FROM unnest(current_schemas(false)::text[]
        || regexp_split_to_array(replace(replace(callers_path, '$user', current_user), '"', ''), ' *, *')) AS name);
    SELECT pronamespace INTO fence_schema FROM pg_proc JOIN pg_class ON relnamespace = pronamespace
      WHERE proname = 'raftlock_fence' AND relname = 'raftlock_tokens' AND proconfig && installed_here
        AND NOT proconfig @> ARRAY[concat('search_path=', pronamespace::regnamespace, ', pg_temp')];
    IF fence_schema IS NOT NULL THEN
      RAISE SQLSTATE '55000' USING MESSAGE = concat('the fence has moved to the schema ', fence_schema,
        ', and a new table here would accept stale tokens: move the fence back. To keep it there, move the table and ',
        'all raftlock functions, and install with search_path = ', fence_schema,
        '. After that, you can also install a separate fence here');
    END IF;
    SELECT pronamespace INTO fence_schema FROM pg_proc
      WHERE proname = 'raftlock_fence' AND (pg_function_is_visible(oid) OR proconfig && installed_here)
      ORDER BY pg_function_is_visible(oid) DESC;
    IF fence_schema IS NOT NULL THEN
      -- A table beside a function of its own belongs to another fence, such as a tenant's.
      SELECT string_agg(oid::regclass::text, ' or ' ORDER BY oid) INTO moved FROM pg_class
        WHERE relname = 'raftlock_tokens' AND relkind IN ('r', 'p') AND relpersistence <> 't'
          AND relnamespace NOT IN (SELECT pronamespace FROM pg_proc WHERE proname = 'raftlock_fence');
      IF moved IS NOT NULL THEN
        RAISE SQLSTATE '55000' USING MESSAGE = concat('the table of ', fence_schema, '.raftlock_fence seems to have moved to ',
          moved, ', and a new one would accept stale tokens: move it back with ALTER TABLE ... SET SCHEMA ', fence_schema,
          '. If that table is not the fence''s, run DROP FUNCTION ', fence_schema, '.raftlock_fence, and install again');
      END IF;
      RAISE WARNING USING MESSAGE = concat('the table raftlock_tokens of ', fence_schema, '.raftlock_fence is gone. ',
        'The new one is empty, and accepts stale tokens: make sure that no former holder can still write');
    END IF;
    CREATE TABLE IF NOT EXISTS raftlock_tokens (resource TEXT PRIMARY KEY, token BIGINT NOT NULL);
  END IF;
  -- The functions go into the table's schema, and use that table whatever a caller's search_path is.
  PERFORM set_config('search_path', relnamespace::regnamespace || ', pg_temp', true)
    FROM pg_class WHERE oid = to_regclass('raftlock_tokens');

  CREATE OR REPLACE FUNCTION raftlock_fence(name text, mine numeric, idle interval DEFAULT '10 seconds') RETURNS void
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $fence$
  DECLARE
    -- Advisory locks queue fairly. With row locks alone, a busy former holder would starve the next one.
    resource_lock bigint := hashtextextended(name, 'raftlock_tokens'::regclass::oid::bigint);
    callers_idle interval := nullif(current_setting('idle_in_transaction_session_timeout'), '0');
    highest bigint;
    setting text := 'raftlock.fenced_' || (resource_lock & 63)::text;
    marks text := coalesce(current_setting(setting, true), '');
    mark text;
    ignored text; -- an assignment is faster than PERFORM
  BEGIN
    IF (octet_length(name) BETWEEN 1 AND 1024) IS NOT TRUE THEN
      RAISE SQLSTATE 'RL002' USING MESSAGE = 'the resource must have 1 to 1024 bytes, got ' || coalesce(octet_length(name)::text, '<NULL>');
    ELSIF (mine BETWEEN 1 AND 9007199254740992 AND mine = trunc(mine)) IS NOT TRUE THEN
      RAISE SQLSTATE 'RL002' USING MESSAGE = 'the token must be a whole number from 1 to 2^53, got ' || coalesce(mine::text, '<NULL>');
    ELSIF (idle BETWEEN '1 millisecond' AND '24 days') IS NOT TRUE THEN
      RAISE SQLSTATE 'RL002' USING MESSAGE = 'the idle time must be from 1 millisecond to 24 days, got ' || coalesce(idle::text, '<NULL>');
    -- This cheap test also works for a stored token. For a new one, raftlock_not_alone finds the other forms of a call.
    ELSIF statement_timestamp() = transaction_timestamp() -- in the pattern, a tilde stands for a backslash
        AND current_query() ~* replace('^~s*select~s+(~w+[.]|)raftlock_fence~s*[(]([^()'']|''[^'']*'')*[)][~s;]*~Z', '~', chr(92)) THEN
      RAISE SQLSTATE '25P01' USING MESSAGE = 'raftlock_fence protects nothing outside a transaction: send BEGIN first';
    END IF;

    -- If the client stalls, the server ends this transaction, and the next holder goes on.
    ignored := set_config('idle_in_transaction_session_timeout',
      ceil(1000 * extract(epoch FROM least(idle, callers_idle)))::bigint::text, true);

    SELECT token INTO highest FROM raftlock_tokens WHERE resource = name;
    IF highest IS NULL OR highest < mine THEN
      -- A new holder's transactions queue among themselves first. If it stalls, only one of them is ahead of the next holder.
      PERFORM pg_advisory_xact_lock(hashtextextended(name, resource_lock # mine::bigint));
      SELECT token INTO highest FROM raftlock_tokens WHERE resource = name;
    END IF;

    IF highest IS NULL OR highest < mine THEN
      PERFORM pg_advisory_xact_lock(resource_lock);
      -- At these levels the snapshot is older than the lock, so it may lack the former holder's last commit.
      IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable')
          AND (SELECT raftlock_ended_since_snapshot(xmax) FROM raftlock_tokens WHERE resource = name) THEN
        RAISE SQLSTATE '40001' USING MESSAGE = concat('the former holder of "', name, '" was still at work when this transaction began: retry it');
      END IF;
      INSERT INTO raftlock_tokens AS t (resource, token) VALUES (name, mine)
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE t.token < excluded.token;
      -- Tell raftlock_not_alone of this statement's first new token. That must follow the write,
      -- because after SET CONSTRAINTS ALL IMMEDIATE the trigger runs there, and not at the commit.
      IF starts_with(current_setting('raftlock.new_token', true), statement_timestamp()::text) IS NOT TRUE THEN
        ignored := set_config('raftlock.new_token', concat(statement_timestamp(), ' ', mine::bigint, ' ', name), true);
        ignored := set_config('raftlock.new_token_query', current_query(), true);
      END IF;
    ELSIF highest = mine AND NOT pg_try_advisory_xact_lock_shared(resource_lock) THEN
      -- A new holder has come. If it has to retry, this pause lets it go first.
      PERFORM pg_sleep(0.5);
      PERFORM pg_advisory_xact_lock_shared(resource_lock);
    END IF;

    -- The row's lock excludes package sqlguard, and fails if the snapshot has an outdated token.
    IF highest IS NULL OR highest <= mine THEN
      SELECT token INTO highest FROM raftlock_tokens WHERE resource = name FOR SHARE;
    END IF;
    IF highest IS NULL OR highest < mine THEN
      RAISE SQLSTATE '40001' USING MESSAGE = concat('the token of "', name, '" was reset meanwhile: retry the transaction');
    ELSIF highest > mine THEN
      RAISE SQLSTATE 'RL001' USING MESSAGE = concat('stale token ', mine, ' for "', name, '": the highest is ', highest);
    END IF;

    -- Leave a mark for raftlock_required. A local setting ends with its transaction or savepoint, as the locks do.
    -- Resources share 64 settings: a single one is slow to search, and a connection never forgets a setting's name.
    mark := concat('<', pg_current_xact_id(), ' ', resource_lock, '>');
    IF strpos(marks, mark) = 0 THEN
      ignored := set_config(setting, marks || mark, true);
    END IF;
  END $fence$;

  -- A trigger that refuses the commit of a statement that has only stored a new token. Until the commit,
  -- a statement with parameters looks the same under autocommit as in a transaction.
  CREATE OR REPLACE FUNCTION raftlock_not_alone() RETURNS trigger
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $alone$
  DECLARE
    code text;
    digest text;
    accepted text;
  BEGIN
    IF current_setting('raftlock.new_token', true) IS DISTINCT FROM concat(statement_timestamp(), ' ', NEW.token, ' ', NEW.resource) THEN
      RETURN NULL; -- another statement has followed, such as COMMIT
    END IF;
    -- To examine a statement costs half as much as the fence, so a connection remembers the last few that it has accepted.
    digest := concat('<', hashtextextended(current_setting('raftlock.new_token_query'), 0), '>');
    accepted := coalesce(current_setting('raftlock.accepted_queries', true), '');
    IF strpos(accepted, digest) > 0 THEN
      RETURN NULL;
    END IF;
    -- Remove comments, strings and quoted names. In the patterns, a tilde stands for a backslash.
    code := regexp_replace(replace(lower(current_setting('raftlock.new_token_query')), '"raftlock_fence"', ' raftlock_fence'),
      replace('--[^~n~r]*|/[*]([^*]|[*]+[^*/])*[*]+/|~me''([^''~~]|~~.|'''')*''|''[^'']*''|"[^"]*"|[$]~w*[$][^$]*[$]~w*[$]', '~', chr(92)), ' ', 'g');
    -- Accept what writes, what ends its own transaction, and a function that calls the fence: it may have had nothing to write.
    -- A word such as "update" can also be an alias. Messages and many changes of the schema leave no lock on a table.
    -- Several short patterns, each after a plain search, are much faster than a long one.
    IF strpos(code, 'update') > 0 AND code ~ replace('~mupdate~s.*~sset~M', '~', chr(92))
        OR strpos(code, 'into') > 0 AND code ~ replace('~m(insert|merge)~s+into~M', '~', chr(92))
        OR strpos(code, 'delete') > 0 AND code ~ replace('~mdelete~s+from~M', '~', chr(92))
        OR strpos(code, 'pg_') > 0 AND code ~ replace('~m(pg_notify|pg_logical_emit_message)~M', '~', chr(92))
        OR strpos(code, ';') > 0 AND code ~ replace(
          ';~s*(commit|end|prepare~s+transaction|set~s+constraints|notify|create|alter|drop|grant|revoke|comment|do)~M', '~', chr(92))
        OR code !~ replace('~mraftlock_fence~M|^~s*execute~M', '~', chr(92)) THEN
      accepted := set_config('raftlock.accepted_queries', left(digest || accepted, 512), false);
      RETURN NULL;
    END IF;
    -- Accept a call of any function that may write. PostgreSQL's own objects have OIDs below 16384.
    IF EXISTS (SELECT FROM pg_proc WHERE provolatile = 'v' AND oid >= 16384 AND proname <> 'raftlock_fence' AND proname = ANY (ARRAY(
        SELECT rtrim(calls[1], ' (')::name FROM regexp_matches(code, '[a-z0-9_]+ *[(]', 'g') AS calls))) THEN
      accepted := set_config('raftlock.accepted_queries', left(digest || accepted, 512), false);
      RETURN NULL;
    END IF;
    -- The locks show whether the transaction has used another table, as in a pipeline. They are slow to read, so they come last.
    IF NOT EXISTS (SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation' AND mode <> 'SIReadLock'
        AND (relation >= 16384 OR mode <> 'AccessShareLock')
        AND relation <> TG_RELID AND relation NOT IN (SELECT indexrelid FROM pg_index WHERE indrelid = TG_RELID)) THEN
      RAISE SQLSTATE '25P01' USING MESSAGE = 'raftlock_fence protects nothing outside a transaction: send BEGIN first';
    END IF;
    RETURN NULL;
  END $alone$;

  IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'raftlock_tokens'::regclass AND tgname = 'raftlock_not_alone') THEN
    -- This waits for open transactions with a new token, and all new holders wait behind it.
    PERFORM set_config('lock_timeout', coalesce(nullif(callers_lock_timeout, '0'), '2s'), true);
    BEGIN
      CREATE CONSTRAINT TRIGGER raftlock_not_alone AFTER INSERT OR UPDATE ON raftlock_tokens
        INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION raftlock_not_alone();
    EXCEPTION WHEN duplicate_object THEN -- another installation has committed since the snapshot
    END;
    PERFORM set_config('lock_timeout', callers_lock_timeout, true);
  END IF;

  -- A trigger that refuses a write unless raftlock_fence has left its mark in this transaction.
  -- Its arguments are the resource, or a prefix and the column whose value completes each row's resource.
  CREATE OR REPLACE FUNCTION raftlock_required() RETURNS trigger
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $required$
  DECLARE
    names text[];
    name text;
    resource_lock bigint;
    setting text;
    mark text;
    updated record;
  BEGIN
    IF TG_WHEN = 'INSTEAD OF' OR NOT (TG_NARGS = 1 AND TG_ARGV[0] <> '' OR TG_NARGS = 2 AND TG_LEVEL = 'ROW') THEN
      RAISE SQLSTATE 'RL002' USING MESSAGE = concat('the trigger "', TG_NAME, '" on "', TG_TABLE_NAME,
        '" must run BEFORE or AFTER the write, and needs a resource, or FOR EACH ROW a prefix and a column: got ',
        TG_WHEN, ', FOR EACH ', TG_LEVEL, ' and the arguments ', coalesce(to_json(TG_ARGV), '[]'));
    ELSIF TG_NARGS = 1 THEN
      names := TG_ARGV;
    ELSIF TG_OP = 'UPDATE' THEN -- it may move the row from one resource to another
      -- to_jsonb(NEW) would load all large values into NEW, and the update would then store them again.
      updated := NEW;
      names := ARRAY[TG_ARGV[0] || (to_jsonb(OLD) ->> TG_ARGV[1]), TG_ARGV[0] || (to_jsonb(updated) ->> TG_ARGV[1])];
    ELSE
      names := ARRAY[TG_ARGV[0] || (to_jsonb(coalesce(NEW, OLD)) ->> TG_ARGV[1])];
    END IF;

    FOREACH name IN ARRAY names LOOP
      resource_lock := hashtextextended(name, 'raftlock_tokens'::regclass::oid::bigint);
      setting := 'raftlock.fenced_' || (resource_lock & 63)::text;
      mark := concat('<', pg_current_xact_id(), ' ', resource_lock, '>');
      CONTINUE WHEN strpos(current_setting(setting, true), mark) > 0;
      -- The fence of 0.5.0 leaves no mark, but takes the same lock. pg_locks is slow, so the answer becomes the mark.
      IF EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid() AND objsubid = 1
          AND (classid::bigint << 32 | objid::bigint) = resource_lock) THEN
        PERFORM set_config(setting, concat(current_setting(setting, true), mark), true);
        CONTINUE;
      ELSIF name IS NOT NULL THEN
        RAISE SQLSTATE 'RL003' USING MESSAGE = concat(TG_OP, ' on "', TG_TABLE_NAME,
          '" has no fence: begin a transaction, call raftlock_fence(', quote_literal(name), ', token), and write in that transaction');
      ELSIF to_jsonb(coalesce(NEW, OLD)) -> TG_ARGV[1] IS NOT NULL THEN
        RAISE SQLSTATE 'RL003' USING MESSAGE = concat(TG_OP, ' on "', TG_TABLE_NAME,
          '" has no fence: the column "', TG_ARGV[1], '" names the resource, so it must not be NULL');
      END IF;
      RAISE SQLSTATE 'RL002' USING MESSAGE = concat('the second argument of the trigger "', TG_NAME,
        '" must be a column of "', TG_TABLE_NAME, '", got "', TG_ARGV[1], '"');
    END LOOP;

    -- A row trigger that returns NULL skips the write without an error.
    IF TG_OP = 'DELETE' THEN
      RETURN OLD;
    END IF;
    RETURN NEW;
  END $required$;

  -- Tells whether a transaction that locked a row may have ended after this transaction's snapshot was taken.
  -- The row's xmax is the ID of a transaction or of a group of them. SQL cannot tell which, so both are tried:
  -- the wrong one can only cause a needless retry.
  CREATE OR REPLACE FUNCTION raftlock_ended_since_snapshot(row_xmax xid) RETURNS boolean
  LANGUAGE plpgsql SET search_path FROM CURRENT AS $ended$
  DECLARE
    first_unseen bigint := pg_snapshot_xmax(pg_current_snapshot())::text;
    lockers bigint[] := ARRAY[row_xmax::text];
    locker bigint;
  BEGIN
    BEGIN
      lockers := lockers || ARRAY(SELECT xid::text::bigint FROM pg_get_multixact_members(row_xmax));
    EXCEPTION WHEN internal_error OR invalid_parameter_value OR data_corrupted THEN -- no such group
    END;
    FOREACH locker IN ARRAY array_remove(lockers, 0::bigint) LOOP
      locker := first_unseen + ((locker - first_unseen) << 32 >> 32); -- from 32 bits to 64
      BEGIN
        IF locker >= first_unseen AND pg_xact_status(locker::text::xid8) <> 'in progress' THEN
          RETURN true;
        END IF;
        -- The locker may be a savepoint of any older transaction.
        IF EXISTS (SELECT FROM pg_snapshot_xip(pg_current_snapshot()) AS running
            WHERE running::text::bigint <= locker AND pg_xact_status(running) <> 'in progress') THEN
          RETURN true;
        END IF;
      EXCEPTION WHEN invalid_parameter_value THEN -- no such transaction
      END;
    END LOOP;
    RETURN false;
  END $ended$;

  PERFORM set_config('search_path', callers_path, true);
END $install$;
