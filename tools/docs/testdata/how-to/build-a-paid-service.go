package guide
