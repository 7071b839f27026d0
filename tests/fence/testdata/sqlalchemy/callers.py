"""Calls the recipe for SQLAlchemy in the way that the argument names."""

import os
import sys

import raftlock
from flask import Flask
from flask_sqlalchemy import SQLAlchemy
from models import Base, Report, engine
from report import add_lines
from sqlalchemy import Delete, Engine, Update, create_engine, inspect, select
from sqlalchemy.orm import (
    DeclarativeBase,
    Mapped,
    Mapper,
    Session,
    mapped_column,
    scoped_session,
    sessionmaker,
)

OTHER_DATABASE = "postgresql+psycopg:///other"


class OtherBase(DeclarativeBase):
    pass


class Note(OtherBase):
    """Another object of the recipe's caller."""

    __tablename__ = "notes"

    id: Mapped[int] = mapped_column(primary_key=True)
    line: Mapped[str]


class RoutingSession(Session):
    """Sends reads to a replica, as in "Custom Vertical Partitioning" of SQLAlchemy's manual."""

    def get_bind(self, mapper: Mapper[object] | None = None, clause: object = None) -> Engine:  # type: ignore[override]
        if mapper and issubclass(mapper.class_, OtherBase):
            return create_engine(OTHER_DATABASE)
        if self._flushing or isinstance(clause, (Update, Delete)):
            return engine
        return create_engine(engine.url, connect_args={"host": os.environ["REPLICA"]})


class LenientRoutingSession(RoutingSession):
    """Accepts an explicit bind, and ignores it."""

    def get_bind(self, mapper: Mapper[object] | None = None, clause: object = None, **_: object) -> Engine:  # type: ignore[override]
        return super().get_bind(mapper, clause)


class FlushOnlyRoutingSession(RoutingSession):
    """Picks the primary only while it flushes."""

    def get_bind(self, mapper: Mapper[object] | None = None, clause: object = None) -> Engine:  # type: ignore[override]
        return super().get_bind(mapper)


def flask_session() -> scoped_session[Session]:
    """Returns the db.session of an application that keeps its reports in a second database."""
    app = Flask(__name__)
    app.config.update(SQLALCHEMY_DATABASE_URI=OTHER_DATABASE, SQLALCHEMY_BINDS={"reports": engine.url})
    Base.metadata.info["bind_key"] = "reports"  # as __bind_key__ does
    app.app_context().push()
    return SQLAlchemy(app).session


def call(session: Session | scoped_session[Session]) -> None:
    add_lines(raftlock.Client(), session, list(os.environ["LINE"]))


with engine.connect() as connection:
    session: Session | scoped_session[Session] = Session(engine, expire_on_commit=False)
    match sys.argv[1]:
        case "after-a-query":
            session.execute(select(Report))
        case "after-a-commit":
            report = session.get_one(Report, 1)  # the session forgets an object that has no reference
            session.commit()
        case "with-a-changed-note":
            note = session.get_one(Note, 1)
            session.commit()
            note.line = "unsaved"
        case "with-a-new-note":
            session.add(Note(id=2, line="unsaved"))
        case "with-a-deleted-note":
            note = session.get_one(Note, 1)
            session.commit()
            session.delete(note)
        case "before-a-change":
            note = session.get_one(Note, 1)
            session.commit()
            call(session)
            assert not inspect(note).expired, "the recipe has expired the note"
            note.line = "later"
            session.commit()
            sys.exit()
        case "in-the-connections-transaction":
            connection.begin()
            session = Session(connection)
        case "scoped":
            session = scoped_session(sessionmaker(engine))
        case "binds":
            session = Session(create_engine(OTHER_DATABASE), binds={Report: engine})
        case "replica":
            session = RoutingSession(expire_on_commit=False)
            report = session.get_one(Report, 1)
            session.commit()
        case "lenient-replica":
            session = LenientRoutingSession()
        case "flush-only-router":
            session = FlushOnlyRoutingSession()
        case "flask":
            session = flask_session()
        case "flask-after-a-query":
            session = flask_session()
            session.execute(select(Report))
    call(session)
    if isinstance(session, RoutingSession):
        assert session.get_bind(Report.__mapper__) is not engine, (
            "the session no longer reads from its replica"
        )
