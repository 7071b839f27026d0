-- RaftLock's fence for MySQL 8.0.29 or later, and MariaDB. The manual is docs/fencing.md.
--
--   START TRANSACTION;
--   CALL raftlock_fence('report', 42);  -- the resource, and the lock's token. After an error, ROLLBACK
--   ...
--   COMMIT;
--
-- Error 31001 (SQLSTATE RL001) is a stale token, 31002 (RL002) an invalid argument, and 31003 (25P01)
-- a call outside a transaction.
--
-- This file can be run again. A migration tool must send its two statements separately and whole:
-- the table, and the procedure, without the lines that set or use the delimiter.
CREATE TABLE IF NOT EXISTS raftlock_tokens (resource VARBINARY(1024) PRIMARY KEY, token BIGINT NOT NULL)
  ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

DELIMITER //
CREATE PROCEDURE IF NOT EXISTS raftlock_fence(name LONGTEXT CHARACTER SET utf8mb4, mine DECIMAL(65, 20))
MODIFIES SQL DATA SQL SECURITY INVOKER
BEGIN
  DECLARE name_bytes LONGBLOB DEFAULT CAST(name AS BINARY);
  DECLARE highest BIGINT;
  DECLARE message TEXT CHARACTER SET utf8mb4;

  IF (LENGTH(name) BETWEEN 1 AND 1024) IS NOT TRUE THEN
    SET message = CONCAT('the resource must have 1 to 1024 bytes, got ', IFNULL(LENGTH(name), 'NULL'));
  ELSEIF (mine BETWEEN 1 AND 9007199254740992 AND mine = FLOOR(mine)) IS NOT TRUE THEN
    SET message = CONCAT('the token must be a whole number from 1 to 2^53, got ', IFNULL(TRIM(TRAILING '.' FROM TRIM(TRAILING '0' FROM mine)), 'NULL'));
  END IF;
  IF message IS NOT NULL THEN
    SIGNAL SQLSTATE 'RL002' SET MYSQL_ERRNO = 31002, MESSAGE_TEXT = message;
  END IF;

  BEGIN
    -- Outside a transaction, a savepoint is gone at once.
    DECLARE EXIT HANDLER FOR 1305 SIGNAL SQLSTATE '25P01'
      SET MYSQL_ERRNO = 31003, MESSAGE_TEXT = 'raftlock_fence protects nothing outside a transaction: send START TRANSACTION first';
    SAVEPOINT raftlock_fence;
    RELEASE SAVEPOINT raftlock_fence;
  END;

  BEGIN
    -- The row must exist before it is read: the lock on a missing row would block other resources.
    DECLARE CONTINUE HANDLER FOR 1062 BEGIN END;
    INSERT INTO raftlock_tokens (resource, token) VALUES (name_bytes, mine);
  END;
  -- A read without a lock would take the transaction's snapshot before the former holder has finished.
  SELECT token INTO highest FROM raftlock_tokens WHERE resource = name_bytes LOCK IN SHARE MODE;
  IF highest < mine THEN
    UPDATE raftlock_tokens SET token = mine WHERE resource = name_bytes;
  ELSEIF highest > mine THEN
    SET message = CONCAT('stale token ', FLOOR(mine), ' for "', LEFT(name, 50), '": the highest is ', highest);
    SIGNAL SQLSTATE 'RL001' SET MYSQL_ERRNO = 31001, MESSAGE_TEXT = message;
  END IF;
END;
//
DELIMITER ;
