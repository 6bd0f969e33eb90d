"""The second version of the models, which the test copies over models.py."""

import uuid

from django.db import models
from django.db.models.functions import Now


class Author(models.Model):
    email = models.EmailField(max_length=100, unique=True)
    full_name = models.CharField(max_length=50)
    active = models.BooleanField(default=True, db_default=True)
    token = models.UUIDField(default=uuid.uuid4)
    created_at = models.DateTimeField(db_default=Now())


class Tag(models.Model):
    name = models.SlugField(max_length=30, unique=True)


class Post(models.Model):
    class Status(models.TextChoices):
        DRAFT = "draft"
        PUBLISHED = "published"

    author = models.ForeignKey(Author, on_delete=models.CASCADE)
    title = models.CharField(max_length=200, db_index=True)
    body = models.TextField(null=True)
    price = models.DecimalField(max_digits=8, decimal_places=2, default=0)
    status = models.CharField(max_length=10, choices=Status, default=Status.DRAFT)
    meta = models.JSONField(default=dict)
    created_at = models.DateTimeField(auto_now_add=True)
    tags = models.ManyToManyField(Tag)
    views = models.PositiveIntegerField(default=0)

    class Meta:
        constraints = (models.UniqueConstraint(fields=["author", "title"], name="one_title"),)
        indexes = (models.Index(fields=["status", "-created_at"], name="newest_posts"),)


class AuthorTotal(models.Model):
    full_name = models.CharField(max_length=50, primary_key=True)
    posts = models.BigIntegerField()
    total = models.DecimalField(max_digits=12, decimal_places=2)

    class Meta:
        managed = False
        db_table = "author_totals"
