"""The table that the recipe protects."""

from django.db import models


class Report(models.Model):
    line = models.TextField()

    class Meta:
        db_table = "reports"
