package h2

import (
	"errors"
	"time"

	"golang.org/x/net/http2"
)

// readFrame reads and handles one frame. An error ends the connection.
func (c *Conn) readFrame() error {
	header, err := c.framer.ReadFrameHeader()
	if errors.Is(err, http2.ErrFrameTooLarge) {
		return http2.ConnectionError(http2.ErrCodeFrameSize)
	} else if err != nil {
		return err
	}
	if header.Type == http2.FrameHeaders && !header.Flags.Has(http2.FlagHeadersEndHeaders) {
		// The framer limits the size of a header block, but CONTINUATION frames can be empty.
		defer time.AfterFunc(headerTimeout, func() { _ = c.conn.SetReadDeadline(time.Now()) }).Stop()
	}
	frame, err := c.framer.ReadFrameForHeader(header)

	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.gotSettings && header.Type != http2.FrameSettings:
		return errConnProtocol
	case c.out.len() > maxQueuedControl:
		return http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
	case err != nil:
		return c.handleInvalidFrame(header, err)
	}
	return c.handleFrame(frame)
}

// handleInvalidFrame resets the frame's stream if the connection can continue, and otherwise
// returns an error.
func (c *Conn) handleInvalidFrame(header http2.FrameHeader, err error) error {
	streamErr, ok := errors.AsType[http2.StreamError](err)
	if !ok {
		return err
	}
	if header.Type == http2.FrameHeaders {
		if streamErr.Cause == nil { // the block was not decoded, so the HPACK state is lost
			return errConnProtocol
		}
		if c.server != nil {
			c.lastID = max(c.lastID, header.StreamID)
		}
	}
	return c.streamError(header.StreamID, streamErr.Code)
}

// streamError resets a stream on which the peer has violated the protocol.
func (c *Conn) streamError(id uint32, code http2.ErrCode) error {
	s, err := c.lookup(id)
	if s != nil {
		s.reset(code, ErrProtocol)
	} else if err == nil {
		c.queueReset(id, code)
	}
	return err
}

// lookup returns the stream with the given ID, nil if it is closed, or an error if it has not been
// opened yet.
func (c *Conn) lookup(id uint32) (*Stream, error) {
	if id > c.lastID || id%2 == 0 {
		return nil, errConnProtocol
	}
	return c.streams[id], nil
}

// toleratesLateFrames reports whether frames on a closed stream are ignored, because the peer may
// have sent them before it saw a reset (RFC 9113, section 5.1).
func (c *Conn) toleratesLateFrames(id uint32) bool { return c.server == nil || id <= c.lastReset }

func (c *Conn) handleFrame(frame http2.Frame) error {
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		return c.handleHeaders(f)
	case *http2.DataFrame:
		return c.handleData(f)
	case *http2.WindowUpdateFrame:
		return c.handleWindowUpdate(f)
	case *http2.RSTStreamFrame:
		return c.handleReset(f)
	case *http2.SettingsFrame:
		return c.handleSettings(f)
	case *http2.GoAwayFrame:
		c.handleGoAway(f)
	case *http2.PingFrame:
		if !f.IsAck() {
			return c.framer.WritePing(true, f.Data)
		}
		if c.server != nil && f.Data == shutdownPing {
			c.stopAccepting(http2.ErrCodeNo)
		}
	case *http2.PriorityFrame:
		if f.StreamDep == f.StreamID {
			return c.streamError(f.StreamID, http2.ErrCodeProtocol)
		}
	case *http2.PushPromiseFrame:
		return errConnProtocol
	}
	return nil
}

func (c *Conn) handleHeaders(f *http2.MetaHeadersFrame) error {
	id := f.StreamID
	if c.server != nil && id > c.lastID && id%2 == 1 {
		c.acceptStream(f)
		return nil
	}
	switch s, err := c.lookup(id); {
	case err != nil, s == nil && c.toleratesLateFrames(id):
		return err
	case s == nil && id == c.lastID:
		return http2.ConnectionError(http2.ErrCodeStreamClosed)
	case s == nil:
		return errConnProtocol
	case s.recvEnded:
		s.reset(http2.ErrCodeStreamClosed, ErrProtocol)
	case !s.gotHead:
		s.receiveResponse(f)
	case !f.StreamEnded() || tooLarge(f) || len(f.PseudoFields()) > 0:
		s.reset(http2.ErrCodeProtocol, ErrProtocol)
	default:
		s.trailer = parseTrailer(f, c.server != nil)
		s.endReceive()
	}
	return nil
}

func (c *Conn) handleData(f *http2.DataFrame) error {
	s, err := c.lookup(f.StreamID)
	if err != nil {
		return err
	}
	size, data := int(f.Length), f.Data() // size includes padding
	if !c.recvWindow.take(size) {
		return errConnFlowControl
	}
	switch {
	case s == nil && c.toleratesLateFrames(f.StreamID):
	case s == nil || s.recvEnded:
		err = c.streamError(f.StreamID, http2.ErrCodeStreamClosed)
	case !s.recvWindow.take(size):
		s.reset(http2.ErrCodeFlowControl, ErrProtocol)
	case !s.gotHead || s.remaining >= 0 && int64(len(data)) > s.remaining:
		s.reset(http2.ErrCodeProtocol, ErrProtocol)
	default:
		s.consumed(size - len(data))
		s.receiveData(data, f.StreamEnded())
		return nil
	}
	c.refund(0, &c.recvWindow, size)
	return err
}

func (c *Conn) handleReset(f *http2.RSTStreamFrame) error {
	s, err := c.lookup(f.StreamID)
	switch {
	case s == nil:
	case f.ErrCode == http2.ErrCodeRefusedStream && !s.gotHead:
		s.abort(ErrUnprocessed)
	default:
		s.abort(ResetError(f.ErrCode))
	}
	return err
}

func (c *Conn) handleGoAway(f *http2.GoAwayFrame) {
	if c.server == nil {
		for id, s := range c.streams {
			if id > f.LastStreamID && !s.gotHead {
				s.abort(ErrUnprocessed)
			}
		}
	}
	c.shutdown()
}

// maxSettings limits the entries of a SETTINGS frame, because each can affect every stream.
const maxSettings = 32

func (c *Conn) handleSettings(f *http2.SettingsFrame) error {
	if f.IsAck() {
		return nil
	}
	if f.NumSettings() > maxSettings {
		return http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
	}
	if !c.gotSettings {
		c.gotSettings, c.peerMaxStreams = true, maxStreams
		defer close(c.ready)
	}
	if err := f.ForeachSetting(c.applySetting); err != nil {
		return err
	}
	return c.framer.WriteSettingsAck()
}

func (c *Conn) applySetting(setting http2.Setting) error {
	if err := setting.Valid(); err != nil {
		return err
	}
	switch setting.ID {
	case http2.SettingHeaderTableSize:
		c.encoder.SetMaxDynamicTableSize(setting.Val)
	case http2.SettingMaxConcurrentStreams:
		c.peerMaxStreams = int(min(setting.Val, maxStreams))
	case http2.SettingInitialWindowSize:
		return c.setPeerWindow(int64(setting.Val))
	}
	return nil
}
