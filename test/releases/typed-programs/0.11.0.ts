/** Programs of 0.11.0. */
export {}
