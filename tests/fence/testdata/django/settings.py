"""The settings of the application that the recipe for Django completes."""

import os

INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": "postgres",
        "OPTIONS": {"server_side_binding": os.environ.get("BINDING") == "server"},
    }
}
