/** Programs of 0.12.0. */
export {}
