from django.http import HttpResponse
from django.urls import path

from .models import Order


def latest_orders(request):
    orders = Order.objects.select_related("customer").order_by("-id")[:10]
    lines = [f"order {order.id} by {order.customer.email}\n" for order in orders]
    return HttpResponse(["Latest orders\n", *lines], content_type="text/plain")


def health(request):
    """Like most health checks, this one does not notice a change of the schema."""
    return HttpResponse("ok")


urlpatterns = [path("", latest_orders), path("healthz", health)]
