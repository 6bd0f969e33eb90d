"""The first version of the models."""

import uuid

from django.db import models
from django.db.models.functions import Now


class Author(models.Model):
    email = models.EmailField(max_length=100, unique=True)
    name = models.CharField(max_length=50)
    nickname = models.CharField(max_length=30, null=True)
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
    title = models.CharField(max_length=100, db_index=True)
    body = models.TextField()
    price = models.DecimalField(max_digits=8, decimal_places=2, null=True)
    status = models.CharField(max_length=10, choices=Status, default=Status.DRAFT)
    meta = models.JSONField(default=dict)
    created_at = models.DateTimeField(auto_now_add=True)
    tags = models.ManyToManyField(Tag)
