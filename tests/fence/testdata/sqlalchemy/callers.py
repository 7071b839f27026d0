"""Calls the recipe for SQLAlchemy in the way that the argument names."""

import sys

import raftlock
from flask import Flask
from flask_sqlalchemy import SQLAlchemy
from models import Base, Report, engine
from report import add_lines
from sqlalchemy import Engine, Select, create_engine, select
from sqlalchemy.orm import Session, scoped_session, sessionmaker

OTHER_DATABASE = "postgresql+psycopg:///other"


class RoutingSession(Session):
    """Sends reads to a replica, for which the other database stands in."""

    def get_bind(self, mapper: object = None, clause: object = None) -> Engine:  # type: ignore[override]
        return create_engine(OTHER_DATABASE) if isinstance(clause, Select) else engine


def flask_session() -> scoped_session[Session]:
    """Returns the db.session of an application that keeps its reports in a second database."""
    app = Flask(__name__)
    app.config.update(SQLALCHEMY_DATABASE_URI=OTHER_DATABASE, SQLALCHEMY_BINDS={"reports": engine.url})
    Base.metadata.info["bind_key"] = "reports"  # as __bind_key__ does
    app.app_context().push()
    return SQLAlchemy(app).session


with engine.connect() as connection:
    session: Session | scoped_session[Session] = Session(engine)
    match sys.argv[1]:
        case "after-a-query":
            session.execute(select(Report))
        case "after-a-commit":
            session.execute(select(Report))
            session.commit()
        case "in-the-connections-transaction":
            connection.begin()
            session = Session(connection)
        case "scoped":
            session = scoped_session(sessionmaker(engine))
        case "binds":
            session = Session(create_engine(OTHER_DATABASE), binds={Report: engine})
        case "replica":
            session = RoutingSession()
        case "flask":
            session = flask_session()
        case "flask-after-a-query":
            session = flask_session()
            session.execute(select(Report))
    add_lines(raftlock.Client(), session, ["one", "two"])
