import { testLikeObjects } from './like-objects.js';

testLikeObjects(200);
