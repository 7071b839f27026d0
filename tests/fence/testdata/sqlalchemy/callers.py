"""Calls the recipe for SQLAlchemy in the way that the argument names."""

import sys

import raftlock
from models import Report, engine
from report import add_lines
from sqlalchemy import select
from sqlalchemy.orm import Session

with engine.connect() as connection:
    session = Session(engine)
    match sys.argv[1]:
        case "after-a-query":
            session.execute(select(Report))
        case "after-a-commit":
            session.execute(select(Report))
            session.commit()
        case "in-the-connections-transaction":
            connection.begin()
            session = Session(connection)
    add_lines(raftlock.Client(), session, ["one", "two"])
