// Calls the recipe for knex in the way that the argument names.
import connect from 'knex';
import { Client } from 'raftlock';
import { addLine } from './report.mjs';

const knex = connect({ client: 'pg', connection: {} });
const call = (db) => addLine(new Client(), db, process.env.LINE);
try {
  await (process.argv[2] === 'in-a-transaction' ? knex.transaction(call) : call(knex));
} finally {
  await knex.destroy();
}
