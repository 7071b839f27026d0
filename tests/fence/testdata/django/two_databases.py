"""The settings of an application that keeps its reports in a second database."""

import settings

INSTALLED_APPS = settings.INSTALLED_APPS
DEFAULT_AUTO_FIELD = settings.DEFAULT_AUTO_FIELD
DATABASES = {
    "default": settings.DATABASES["default"] | {"NAME": "other"},
    "reports": settings.DATABASES["default"],
}


class Router:
    def db_for_write(self, model: type, **hints: object) -> str:
        return "reports"

    def allow_migrate(self, db: str, app_label: str, model_name: str | None = None, **hints: object) -> bool:
        return (db == "reports") == (model_name == "report")


DATABASE_ROUTERS = [Router()]
