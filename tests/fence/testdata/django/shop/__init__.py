"""The application that the recipe for Django completes."""
