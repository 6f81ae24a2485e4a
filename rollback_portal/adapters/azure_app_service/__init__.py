"""Azure App Service: rolls back by swapping a deployment slot with production."""
