package io.github.halleycomet.halley;

/** Says where a subscription to durable channels begins. */
public final class Start {
  private static final int MAX_LAST = 1000;
  private static final long MAX_POSITION = (1L << 53) - 1;

  final long position;
  final int last;

  private Start(long position, int last) {
    this.position = position;
    this.last = last;
  }

  /**
   * Begins with the next message that is published after the comet has accepted the subscription.
   *
   * @return the start
   */
  public static Start now() {
    return new Start(0, 0);
  }

  /**
   * Continues after a position.
   *
   * @param position one that a reader or the HTTP API has got, which is at least 1
   * @return the start
   */
  public static Start after(long position) {
    if (position < 1 || position > MAX_POSITION) {
      throw new IllegalArgumentException("a position is from 1 and below 2^53, not " + position);
    }
    return new Start(position, 0);
  }

  /**
   * Begins with the newest messages, as far as they are kept.
   *
   * @param count how many, from 0 to 1,000
   * @return the start
   */
  public static Start last(int count) {
    if (count < 0 || count > MAX_LAST) {
      throw new IllegalArgumentException("last is from 0 to " + MAX_LAST + ", not " + count);
    }
    return new Start(0, count);
  }
}
