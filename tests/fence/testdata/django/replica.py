"""The settings of an application that reads from a replica."""

import os

import settings

INSTALLED_APPS = settings.INSTALLED_APPS
DEFAULT_AUTO_FIELD = settings.DEFAULT_AUTO_FIELD
DATABASES = {
    "default": settings.DATABASES["default"],
    "replica": settings.DATABASES["default"] | {"HOST": os.environ["REPLICA"]},
}


class Router:
    def db_for_read(self, model: type, **hints: object) -> str:
        return "replica"

    def db_for_write(self, model: type, **hints: object) -> str:
        return "default"


DATABASE_ROUTERS = [Router()]
