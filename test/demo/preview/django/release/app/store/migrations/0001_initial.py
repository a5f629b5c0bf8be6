from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            "Customer",
            [
                ("id", models.BigAutoField(primary_key=True)),
                ("email", models.EmailField(max_length=254)),
            ],
        ),
        migrations.CreateModel(
            "Order",
            [
                ("id", models.BigAutoField(primary_key=True)),
                ("customer", models.ForeignKey("store.Customer", models.CASCADE)),
                ("quantity", models.IntegerField()),
                ("coupon", models.CharField(max_length=20)),
                ("note", models.TextField()),
            ],
        ),
    ]
