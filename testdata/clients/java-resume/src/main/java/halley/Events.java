package halley;

/** Takes the events of one application. */
interface Events {
    /** The fields are names and values by turns. */
    void tell(String event, Object... fields);
}
