from django.db import models


class Customer(models.Model):
    email = models.EmailField()


class Order(models.Model):
    customer = models.ForeignKey(Customer, models.CASCADE)
    quantity = models.IntegerField()
    coupon = models.CharField(max_length=20)
    note = models.TextField()
